//! A disk of its own for the ledger, which fills up, or cannot be written at all.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use eth::{Epoch, Slot};

use crate::checks;
use crate::cluster::Cluster;
use crate::faults::{EARLY, without_ledger};
use crate::report::Report;
use devnet::Error;

/// Slots without space.
const FULL_SLOTS: u64 = 2;

/// How often the sweep tries to fit those slots into the epoch in which the victim has started.
const FULL_ATTEMPTS: u32 = 3;

/// Slots on a disk that turned read only.
const DEAD_SLOTS: u64 = 2;

const DISK_BYTES: u64 = 4 << 20;
const IMAGE_BYTES: u64 = 32 << 20;

/// The interval between two attempts to fill the disk. The ledger frees space when it truncates its log.
const FILL_INTERVAL: Duration = Duration::from_millis(2);

/// Runs the victim on a disk that fills up, on a read-only disk, and on a disk that becomes read-only.
pub(crate) async fn sweep(
    cluster: &mut Cluster,
    scratch: &Path,
    report: &mut Report,
    progress: &mut impl FnMut(&str),
) -> Result<(), Error> {
    let home = cluster.ledger().to_owned();
    match Disk::in_memory(&scratch.join("disk")) {
        Err(why) => skip("a disk that is full or read only", &why, report, progress),
        Ok(disk) => {
            move_to(cluster, &disk.path.join(store::names::LEDGER), report).await?;
            full(cluster, &disk, scratch, report, progress).await?;
            read_only(cluster, &disk, report, progress).await?;
            move_to(cluster, &home, report).await?;
        }
    }
    match Disk::in_file(&scratch.join("image"), &scratch.join("turning")) {
        Err(why) => skip("a disk that turns read only under the running node", &why, report, progress),
        Ok(disk) => {
            move_to(cluster, &disk.path.join(store::names::LEDGER), report).await?;
            turned_read_only(cluster, &disk, scratch, report, progress).await?;
            move_to(cluster, &home, report).await?;
        }
    }
    Ok(())
}

fn skip(what: &str, why: &str, report: &mut Report, progress: &mut impl FnMut(&str)) {
    let line = format!("{what}: {why}");
    progress(&format!("SKIPPED {line}"));
    report.skipped.push(line);
}

/// Ends the victim as an operator would, moves its ledger, and starts it again.
async fn move_to(cluster: &mut Cluster, ledger: &Path, report: &mut Report) -> Result<(), Error> {
    cluster.stop_victim().await?;
    cluster.move_ledger(ledger)?;
    cluster.restart().await?;
    let next = cluster.next_slot();
    let wrong = checks::attests(cluster, next, report).await?;
    report.point("ledger moved", "after a clean stop", wrong.into_iter().collect());
    Ok(())
}

async fn full(
    cluster: &mut Cluster,
    disk: &Disk,
    scratch: &Path,
    report: &mut Report,
    progress: &mut impl FnMut(&str),
) -> Result<(), Error> {
    let mut wrong = Vec::new();
    for _ in 0..FULL_ATTEMPTS {
        // Soon after a start the ledger's log is so short that the next commit needs space. That holds only until the epoch ends: the
        // ledger then begins a new log in the space of the old one, and can commit on a full disk.
        let epoch = Epoch(cluster.spec.epoch_of(cluster.next_slot()).0 + 1);
        cluster.until(cluster.spec.first_slot(epoch), Duration::ZERO).await;
        cluster.stop_victim().await?;
        cluster.restart().await?;
        // A node that has just started may miss its first slot, whatever its disk does.
        let started = cluster.next_slot();
        wrong.extend(checks::attests(cluster, started, report).await?);
        cluster.until(cluster.next_slot(), EARLY).await;
        let filler = disk.fill().map_err(Error::Tracing)?;
        // On a busy machine the slot may have begun before the disk was full.
        let first = cluster.next_slot();
        let last = Slot(first.0 + FULL_SLOTS - 1);
        let after = Slot(last.0 + 1);
        cluster.until(after, EARLY).await;
        cluster.read_new()?;
        wrong.extend(checks::in_ledger(cluster, scratch)?);
        filler.empty();
        if cluster.spec.epoch_of(last) != epoch {
            report.slow_slots += FULL_SLOTS;
            continue;
        }
        wrong.extend((first.0..=last.0).flat_map(|slot| without_ledger(cluster, Slot(slot))));
        wrong.extend(checks::attests(cluster, after, report).await?);
        progress(&format!("  slots {first} and {last}: the disk is full; then there is space"));
        report.point("full disk", "tmpfs", wrong);
        return Ok(());
    }
    wrong
        .push("the machine was too slow to restart the victim and fill its disk within one epoch".to_owned());
    report.point("full disk", "tmpfs", wrong);
    Ok(())
}

async fn read_only(
    cluster: &mut Cluster,
    disk: &Disk,
    report: &mut Report,
    progress: &mut impl FnMut(&str),
) -> Result<(), Error> {
    cluster.stop_victim().await?;
    disk.remount("ro").map_err(Error::Tracing)?;
    let said = cluster.refused_start().await;
    disk.remount("rw").map_err(Error::Tracing)?;
    let said = said?;
    progress(&format!("  start on a read-only disk: it exits with: {said}"));
    let is_named = said.contains(&disk.path.display().to_string()) && said.contains("Read-only");
    let mut wrong = Vec::new();
    if !is_named {
        wrong.push(format!("it does not name the file and the reason: {said}"));
    }
    cluster.restart().await?;
    let next = cluster.next_slot();
    wrong.extend(checks::attests(cluster, next, report).await?);
    report.point("start on a read-only disk", "tmpfs", wrong);
    Ok(())
}

/// Makes the disk read-only while the victim runs, as the kernel does with a broken file system. Then mounts it again
/// and restarts the victim.
async fn turned_read_only(
    cluster: &mut Cluster,
    disk: &Disk,
    scratch: &Path,
    report: &mut Report,
    progress: &mut impl FnMut(&str),
) -> Result<(), Error> {
    cluster.until(cluster.next_slot(), EARLY).await;
    disk.remount("abort").map_err(Error::Tracing)?;
    let slot = cluster.next_slot();
    cluster.until(Slot(slot.0 + DEAD_SLOTS), EARLY).await;
    cluster.read_new()?;
    let mut wrong = checks::in_ledger(cluster, scratch)?;
    wrong.extend((0..DEAD_SLOTS).flat_map(|more| without_ledger(cluster, Slot(slot.0 + more))));
    cluster.stop_victim().await?;
    disk.remount_writable().map_err(Error::Tracing)?;
    cluster.restart().await?;
    let next = cluster.next_slot();
    wrong.extend(checks::attests(cluster, next, report).await?);
    progress(&format!(
        "  slots {slot} and {}: the disk is read-only, then mounted again",
        slot.0 + DEAD_SLOTS - 1
    ));
    report.point("disk turns read only", "ext4", wrong);
    Ok(())
}

/// A small disk; gone when dropped.
struct Disk {
    path: PathBuf,
    /// The image file; none for a disk in memory.
    image: Option<PathBuf>,
}

impl Disk {
    fn in_memory(path: &Path) -> Result<Disk, String> {
        fs::create_dir_all(path).map_err(|why| why.to_string())?;
        mount(&["-t", "tmpfs", "-o", &format!("size={DISK_BYTES}"), "tmpfs"], path)?;
        Ok(Disk { path: path.to_owned(), image: None })
    }

    fn in_file(image: &Path, path: &Path) -> Result<Disk, String> {
        fs::create_dir_all(path).map_err(|why| why.to_string())?;
        let file = File::create(image).map_err(|why| why.to_string())?;
        file.set_len(IMAGE_BYTES).map_err(|why| why.to_string())?;
        run(Command::new("mkfs.ext4").args(["-q", "-F"]).arg(image))?;
        let disk = Disk { path: path.to_owned(), image: Some(image.to_owned()) };
        disk.mount_image().map(|()| disk)
    }

    fn mount_image(&self) -> Result<(), String> {
        let image = self.image.iter().map(|image| image.display().to_string()).collect::<String>();
        mount(&["-o", "loop", &image], &self.path)
    }

    fn remount_writable(&self) -> Result<(), String> {
        run(Command::new("umount").arg(&self.path))?;
        self.mount_image()
    }

    fn remount(&self, how: &str) -> Result<(), String> {
        mount(&["-o", &format!("remount,{how}")], &self.path)
    }

    /// Takes all space before it returns, and keeps taking it.
    fn fill(&self) -> Result<Filler, String> {
        let path = self.path.join("filler");
        let mut file = File::create(&path).map_err(|why| format!("{}: {why}", path.display()))?;
        take_all_space(&mut file);
        let ended = Arc::new(AtomicBool::new(false));
        let until = Arc::clone(&ended);
        let thread = std::thread::spawn(move || {
            while !until.load(Ordering::Relaxed) {
                take_all_space(&mut file);
                std::thread::sleep(FILL_INTERVAL);
            }
        });
        Ok(Filler { path, ended, thread })
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // A process that still has a file open there delays the unmounting.
        let _ = Command::new("umount").arg("-l").arg(&self.path).status();
    }
}

fn take_all_space(file: &mut File) {
    while file.write(&[0; 4096]).is_ok() {}
}

fn mount(arguments: &[&str], path: &Path) -> Result<(), String> {
    run(Command::new("mount").args(arguments).arg(path))
}

fn run(command: &mut Command) -> Result<(), String> {
    let program = command.get_program().to_string_lossy().into_owned();
    let done = command.output().map_err(|why| format!("{program}: {why}"))?;
    match done.status.success() {
        true => Ok(()),
        false => Err(String::from_utf8_lossy(&done.stderr).trim().to_owned()),
    }
}

struct Filler {
    path: PathBuf,
    ended: Arc<AtomicBool>,
    thread: std::thread::JoinHandle<()>,
}

impl Filler {
    fn empty(self) {
        self.ended.store(true, Ordering::Relaxed);
        // If the thread failed, there is nothing to free.
        let _ = self.thread.join();
        let _ = fs::remove_file(&self.path);
    }
}
