//! The files of an image, and what a program sees in its container.

use std::fs;

use crate::images::{CLIENT, Place};
use crate::left_out::left_out;

const DOCKER_RUN: &str = "docker run --pull never --network none";

fn has_docker(place: &Place) -> bool {
    let runs = place
        .shell("docker info")
        .output()
        .unwrap()
        .status
        .success();
    if !runs {
        left_out("the comparison with Docker: it does not run");
    }
    runs
}

#[test]
#[ignore = "needs scripts/test-images, skopeo and Docker"]
fn each_source_gives_the_tree_of_docker_export() {
    let place = Place::new();
    if !has_docker(&place) {
        return;
    }
    let changes = [
        "mkdir -p a/b gone; echo 1 >a/b/old; echo 2 >gone/x; echo 3 >own; chown 7:8 own; chmod 4751 own; ln own hard; mkfifo pipe",
        "rm -r a gone clock; mkdir -m 1777 a; echo 4 >a/new; ln -s /a clock",
    ];
    let mut image = "localhost/ordeal-musl:1".to_owned();
    for change in changes {
        let id = place.sh(&format!(
            "rm -f id; {DOCKER_RUN} --cidfile id {image} /busybox sh -ec '{change}'
            docker commit $(cat id); docker rm $(cat id) >&2"
        ));
        image = id.trim().into();
    }
    let name = format!("localhost/ordeal-changed:{}", std::process::id());
    place.sh(&format!(
        "docker tag {image} {name}; docker save {name} | tee saved.tar | gzip >saved.tgz
        mkdir export; id=$(docker create --pull never {name}); docker export $id | tar xp -C export; docker rm $id
        skopeo copy --dest-compress-format zstd docker-archive:saved.tar oci:layout:v1; tar cf oci.tar -C layout ."
    ));
    // Docker adds its own mount points.
    let list = |root: &str| {
        place.sh(&format!(
            "cd {root}; {{ find * -printf '%p %M %U:%G %l\n' -type f -printf '%p %n %Ts\n'; find * -type f | xargs md5sum; }} |
            grep -vE '(^|  )(dev|proc|sys|etc/(host|mtab|resolv))' | sort"
        ))
    };
    let trees = [&name, "saved.tar", "saved.tgz", "./layout:v1", "oci.tar"].map(|source| {
        place.sh("rm -rf cache");
        place.output_of(&format!(
            "image = '{source}'\ncommand = ['/busybox', 'true']"
        ));
        list("cache/*/roots/*")
    });
    place.sh(&format!("docker rmi {name}"));
    assert!(trees[0].contains("own -rwsr-x--x 7:8"));
    trees
        .iter()
        .for_each(|tree| assert_eq!(*tree, list("export")));
}

#[test]
#[ignore = "needs scripts/test-images and Docker"]
fn a_program_sees_what_it_sees_in_docker() {
    let place = Place::new();
    if !has_docker(&place) {
        return;
    }
    let script = "echo $PPID $(id -u) $(id -g) $(id -G | xargs -n1 | sort -u) $(umask) $(hostname) $PWD; cat /etc/hostname
        env | grep -v -e ^ANTITHESIS -e ^ORDEAL_INBOX -e BACKTRACE= -e ^PYTHONFAULTHANDLER -e ^UBSAN_OPTIONS | sort >/dev/stdout; grep -E '^(Cap(Eff|Bnd)|SigBlk)' /proc/self/status; ls /dev | grep -v core
        stat -c '%n %a %u' / /tmp /dev/shm /var/lib/postgresql .; cat /sys/class/net/lo/type
        for d in /tmp /dev/shm /usr /var/lib/postgresql; do touch $d/x 2>&1; done
        grep -E ' /(sys|proc/sys|scratch) ' /proc/mounts | cut -d, -f1 | sort";
    fs::write(place.path("view"), script).unwrap();
    for (fields, flags) in [
        ("", ""),
        (
            "user = 'postgres'\ninit = true\nread_only = true",
            "--user postgres --init --read-only",
        ),
        (
            "user = '7:ssl-cert'\nworking_directory = '/var/run/new'\ntmpfs = ['/scratch']\nenvironment.PGDATA = 'a b'",
            "--user 7:ssl-cert --workdir /var/run/new --tmpfs /scratch --env 'PGDATA=a b'",
        ),
    ] {
        let image = "localhost/ordeal-postgres:1";
        let ours = place.output_of(&format!(
            "image = '{image}'\nhostname = 'db'\ncommand = ['sh', '/view']\nready = []
            volumes = ['./view:/view:ro', '/var/lib/postgresql']\n{fields}"
        ));
        let mounts = "-v $PWD/view:/view:ro -v /var/lib/postgresql";
        assert_eq!(
            ours,
            place.sh(&format!(
                "{DOCKER_RUN} --rm -h db {mounts} {flags} {image} sh /view"
            ))
        );
    }
}

#[test]
#[ignore = "needs scripts/test-images"]
fn services_share_mounts_and_leave_the_users_files_alone() {
    let place = Place::new();
    place.sh("mkdir mine fixed; echo old | tee mine/a mine/b fixed/a file");
    let service = "image = '/opt/ordeal/images/static.tar'\nentrypoint = ['/busybox', 'sh', '-c']
        volumes = ['named:/named', '.:/all', './mine:/mine', './file:/file', './fixed:/fixed:ro', './absent:/absent']";
    place.describe(&format!(
        "[services.first]\n{service}\nonce = true
        command = ['echo new | tee /named/a /mine/a /file /fixed/a /absent/a; rm /all/mine/b']
        [services.second]\n{service}\nafter = ['first']\nfiles.'/etc/own' = '{{name}}'
        setup = [['/busybox', 'mv', '/named/a', '/moved']]
        command = ['cat /moved /mine/* /file /fixed/a /absent/a /etc/own']\n{CLIENT}"
    ));
    for nemesis in ["none", "power-loss"] {
        let said = place.run(&format!("--system db.toml --nemesis {nemesis}"), 69);
        assert_eq!(
            place.sh("cat runs/2*/nodes/n1.log"),
            "new\nnew\nnew\nold\nnew\nn1",
            "{said}"
        );
        assert_eq!(
            place.sh("test ! -e absent; cat mine/* fixed/a file"),
            "old\n".repeat(4)
        );
    }
}
