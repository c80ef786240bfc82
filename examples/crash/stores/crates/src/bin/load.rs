//! `load STORE COUNT` commits COUNT orders, and prints the number of each order after its commit.

fn main() -> stores::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [name, count] = arguments.as_slice() else {
        return Err("usage: load STORE COUNT".into());
    };
    let store = stores::open(name)?;
    for order in 1..=count.parse()? {
        stores::commit(&*store, order)?;
        println!("{order}");
    }
    Ok(())
}
