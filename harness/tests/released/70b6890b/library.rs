// A program written against the library `checker` as commit 70b6890b documented it. It must go on compiling and passing.
use checker::enough::Minimum;
use checker::invariants::{Invariant, Invariants};
use checker::{Checker, Valid, history};

fn main() {
    let file = std::env::temp_dir().join(format!("released-bank-{}.edn", std::process::id()));
    let reads = "{:process 0 :type :invoke :f :read :value nil}\n{:process 0 :type :ok :f :read :value [5 5]}
        {:process 0 :type :invoke :f :read :value nil}\n{:process 0 :type :ok :f :read :value [5 4]}\n";
    std::fs::write(&file, reads).expect("a file");
    let recorded = history::open(&file, None).expect("the history is read");
    std::fs::remove_file(file).expect("it is ours");

    assert_eq!(Minimum::default().lacking_in(&recorded.history), None);
    let bank = Invariants::of(Invariant::Bank { allows_debts: false });
    assert_eq!(bank.check(&recorded.history).valid, Valid::No);
}
