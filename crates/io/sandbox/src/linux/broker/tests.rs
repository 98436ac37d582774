//! Every operation on every right.

use std::os::unix::fs::PermissionsExt;

use super::*;

const RIGHTS: [(&str, Option<Right>); 7] = [
    ("closed", None),
    ("read", Some(Right::Read)),
    ("directory", Some(Right::Directory)),
    ("delete", Some(Right::Delete)),
    ("append", Some(Right::Append)),
    ("write", Some(Right::Write)),
    ("connect", Some(Right::Connect)),
];

/// Carries out a request in a directory that has a file of each right's name. A name may stand for the second path.
fn send_request(
    numbers: [u32; 3],
    names: [&str; 2],
    file: Option<OwnedFd>,
) -> Result<Option<OwnedFd>, Errno> {
    let place = tempfile::tempdir().expect("a directory");
    RIGHTS.iter().for_each(|(name, _)| std::fs::write(place.path().join(name), name).expect("written"));
    let right = |path: &Path| RIGHTS.iter().find(|(name, _)| path == place.path().join(name))?.1;
    let paths = names.map(|name| place.path().join(name).into_os_string().into_encoded_bytes());
    let request = [numbers.map(u32::to_ne_bytes).as_flattened(), &paths.join(&0)].concat();
    Broker { right: &right, refused: &|_| {} }.carry_out(&request, file)
}

fn permitted(numbers: [u32; 3], names: impl Fn(&'static str) -> [&'static str; 2]) -> Vec<&'static str> {
    let is_permitted =
        |name: &&'static str| send_request(numbers, names(name), None).err() != Some(Errno::ACCESS);
    RIGHTS.iter().map(|(name, _)| *name).filter(is_permitted).collect()
}

#[test]
fn each_right_permits_its_operations_and_no_other() {
    let opening = |flags: OFlags| permitted([OPEN, flags.bits(), 0], |name| [name, ""]);
    assert_eq!(opening(OFlags::RDONLY), ["read", "directory", "delete", "write"]);
    assert_eq!(opening(OFlags::WRONLY | OFlags::APPEND | OFlags::CREATE), ["append", "write"]);
    for flags in [
        OFlags::TRUNC,
        OFlags::CREATE,
        OFlags::WRONLY,
        OFlags::RDWR | OFlags::APPEND,
        APPENDING | OFlags::TRUNC,
    ] {
        assert_eq!(opening(flags), ["write"], "{flags:?}");
    }
    assert!(opening(OFlags::PATH).is_empty() && opening(OFlags::TMPFILE | OFlags::WRONLY).is_empty());
    assert_eq!(permitted([DELETE, 0, 0], |name| [name, ""]), ["delete", "write"]);
    assert_eq!(permitted([CONNECT, 0, 0], |name| [name, ""]), ["connect"]);
    assert_eq!(permitted([MAKE_DIRECTORY, 0, 0], |name| [name, ""]), ["directory"]);
    assert_eq!(permitted([SET_OWNER, u32::MAX, u32::MAX], |name| [name, ""]), ["directory", "write"]);
    assert_eq!(permitted([RENAME, 0, 0], |name| [name, "write"]), ["write"]);
    assert_eq!(permitted([RENAME, 0, 0], |name| ["write", name]), ["write"]);
}

#[test]
fn no_other_spelling_of_a_path_gets_a_right() {
    for name in ["write/../closed", "closed/../write", "write/closed", "closed/", "closed/.", "Write"] {
        assert_eq!(send_request([OPEN, 0, 0], [name, ""], None).err(), Some(Errno::ACCESS), "{name}");
    }
    assert!(send_request([OPEN, 0, 0], [".//write", ""], None).is_ok());
}

#[test]
fn only_a_file_that_is_open_for_writing_gets_a_mode_and_never_that_of_a_program() {
    let file = tempfile::NamedTempFile::new().expect("a file");
    let set = |flags| {
        send_request([SET_MODE, 0o4755, 0], ["", ""], fs::open(file.path(), flags, Mode::empty()).ok()).err()
    };
    let mode = || file.path().metadata().expect("it is there").permissions().mode() & 0o7777;
    assert_eq!(
        ([OFlags::RDONLY, OFlags::PATH | OFlags::WRONLY].map(set), mode()),
        ([Some(Errno::PERM); 2], 0o600)
    );
    assert_eq!((set(OFlags::WRONLY), mode()), (None, 0o644));
}

/// Sends a request to open the path, and returns the socket on which the response will arrive.
fn request(broker: &OwnedFd, path: &str) -> OwnedFd {
    let (ours, theirs) = crate::broker_pair().expect("two sockets");
    let bytes = [[OPEN, 0, 0].map(u32::to_ne_bytes).as_flattened(), path.as_bytes()].concat();
    message::send(broker, &[IoSlice::new(&bytes)], &[theirs.as_fd()], SendFlags::empty()).expect("sent");
    ours
}

fn has_response(socket: &OwnedFd) -> bool {
    matches!(message::receive(socket, &mut [0; 4]), Ok((Some([_, _, _, _]), _)))
}

#[test]
fn neither_a_slow_file_nor_a_lost_response_holds_up_another_request() {
    let (served, broker) = crate::broker_pair().expect("two sockets");
    let slow_file = std::sync::Barrier::new(2);
    let right = |path: &Path| {
        if path == Path::new("/slow") {
            slow_file.wait();
        }
        None
    };
    std::thread::scope(|scope| {
        scope.spawn(|| serve(&served, right, |_| {}));
        let slow = request(&broker, "/slow");
        drop(request(&broker, "/lost"));
        assert!(has_response(&request(&broker, "/quick")));
        slow_file.wait();
        assert!(has_response(&slow));
        drop(broker);
    });
}
