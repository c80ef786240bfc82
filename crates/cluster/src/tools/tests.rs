//! Tests with commands of the shell.

use super::*;

const NODE: NodeId = NodeId(1);

struct Run {
    tools: Arc<Tools>,
    folder: tempfile::TempDir,
}

impl Run {
    fn new() -> Run {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(folder.path().join("nodes/n1")).unwrap();

        let tools = Arc::new(Tools::new(folder.path()));
        let patterns = toml::from_str("never = ['^ERROR: page']").unwrap();
        tools.set_up(&patterns, &folder.path().join("nodes"));
        Run { tools, folder }
    }

    async fn call(&self, script: &str) -> (End, Printed) {
        let tool = Tool {
            name: "the action scrub".into(),
            node: Some(NODE),
        };
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("ulimit -c 0; {script}")]);
        shell.current_dir(&self.folder);

        let within = Duration::from_secs(60);
        (self
            .tools
            .clone()
            .run(tool, shell, Surroundings::default(), within))
        .await
    }

    fn messages(&self) -> Vec<String> {
        let reports = self.tools.reports().into_iter();
        reports.map(|report| report.line.message).collect()
    }

    async fn until_created(&self, file: &str) {
        while !self.folder.path().join(file).exists() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }
}

async fn messages_of(script: &str) -> Vec<String> {
    let run = Run::new();
    run.call(script).await;
    run.messages()
}

#[tokio::test]
async fn a_forbidden_line_is_found_as_a_terminal_shows_it() {
    for line in [
        r"ERROR: page 7",
        r"\033[31mERROR\033(B\033[m: page 7\r\n",
        r"10%%\r20%%\rERROR: page 7\n",
        r"10%%\033[2K\033[1GERROR: page 7\n",
        r"\033]0;scrub\007\033[?25lERROR\017: page 7\n",
    ] {
        let messages = messages_of(&format!("printf '{line}'")).await;
        assert_eq!(messages, ["ERROR: page 7"], "{line}");
    }
}

#[tokio::test]
async fn surplus_output_is_searched_and_dropped_and_kills_nothing() {
    let run = Run::new();
    let script = "seq 400000; echo ERROR: page 7; seq 400000; echo unlocked";
    let (end, printed) = run.call(script).await;

    assert_eq!(end.problem(Duration::ZERO), None);
    assert_eq!(run.messages(), ["ERROR: page 7"]);
    assert_eq!(printed.last_lines(2), ["400000", "unlocked"]);
    assert!(printed.bytes().starts_with(b"1\n2\n") && printed.bytes().len() < 2 << 20);
}

#[tokio::test]
async fn each_kind_of_line_counts_once() {
    let run = Run::new();
    for line in ["7 is torn", "8 is torn", "9 is missing"] {
        run.call(&format!("echo ERROR: page {line}")).await;
    }

    let expected = ["ERROR: page 7 is torn", "ERROR: page 9 is missing"];
    assert_eq!(run.messages(), expected);
}

#[tokio::test]
async fn a_sanitizers_report_has_its_place_and_explains_the_abort() {
    let run = Run::new();
    let report = "==7==ERROR: AddressSanitizer: heap-use-after-free on address 0x6020
READ of size 1 at 0x6020 thread T0
    #0 0x55d0c8a in merge /src/compact.c:6
    #1 0x55d0c9b in compact /src/compact.c:9";
    run.call(&format!("echo '{report}'; kill -ABRT $$")).await;

    let [report] = run.tools.reports().try_into().unwrap();
    assert!(
        report
            .line
            .message
            .starts_with("AddressSanitizer: heap-use")
    );
    assert_eq!(report.place.functions, ["merge"]);

    let log = std::fs::read_to_string(run.folder.path().join(&report.line.log)).unwrap();
    assert!(log.contains("in merge /src/compact.c:6"), "{log}");
}

#[tokio::test]
async fn a_fatal_signal_counts_also_behind_a_shell() {
    for script in [
        "kill -SEGV $$",
        "sh -c 'kill -SEGV $$'; exit $?",
        "sh -c 'kill -SEGV $$'; true",
    ] {
        let expected = ["the action scrub was killed by SIGSEGV"];
        assert_eq!(messages_of(script).await, expected, "{script}");
    }

    for script in ["exit 139", "kill -TERM $$", "kill -PIPE $$", "echo Aborted"] {
        assert_eq!(messages_of(script).await, [""; 0], "{script}");
    }
}

#[tokio::test]
async fn a_fault_of_its_node_excuses_a_signal_until_its_heal() {
    let run = Run::new();
    run.tools.set_impaired(7, NODE, true);
    run.call("kill -BUS $$").await;
    assert_eq!(run.messages(), [""; 0]);

    run.tools.set_impaired(7, NODE, false);
    run.call("kill -BUS $$").await;
    assert_eq!(run.messages().len(), 1);
}

#[tokio::test]
async fn a_power_loss_ends_only_the_commands_on_its_files() {
    let run = Run::new();
    let directory = run.folder.path().join("nodes/n1");
    let waits = |name: &str, path: &str| {
        let path = format!("{}{path}", directory.display());
        format!(": {path}; touch {name}; until [ -e go ]; do sleep 0.01; done")
    };
    let scripts = [waits("first", "/log"), waits("second", "0/log")];

    let power_loss = async {
        run.until_created("first").await;
        run.until_created("second").await;
        drop(run.tools.end_with(NODE, None).unwrap());
        std::fs::write(run.folder.path().join("go"), "").unwrap();
    };
    let ((on_files, _), (elsewhere, _), ()) =
        tokio::join!(run.call(&scripts[0]), run.call(&scripts[1]), power_loss);

    assert!(matches!(on_files, End::WithNode(NODE)), "{on_files:?}");
    assert_eq!(elsewhere.problem(Duration::ZERO), None);
    assert_eq!(run.messages(), [""; 0]);
}

#[tokio::test]
async fn a_power_loss_ends_a_command_that_has_found_the_files_by_itself() {
    if let Some(problem) = sandbox::disk::problem() {
        let may_be_left_out = std::env::var_os("NOTHING_LEFT_OUT").is_none();
        return assert!(may_be_left_out, "{problem}");
    }
    let run = Run::new();
    let directory = run.folder.path().join("nodes/n1");
    let disk = Disk::mount(&directory, sandbox::disk::DiskModel::default()).unwrap();

    let power_loss = async {
        run.until_created("copied").await;
        drop(run.tools.end_with(NODE, Some(&disk)).unwrap());
    };
    let script = "touch nodes/n1/new; touch copied; sleep 1000";
    let ((end, _), ()) = tokio::join!(run.call(script), power_loss);

    assert!(matches!(end, End::WithNode(NODE)), "{end:?}");
}
