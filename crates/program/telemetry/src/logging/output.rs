//! Writes log lines on a dedicated thread. A stalled reader or a hung disk causes dropped lines, but blocks nothing else.

use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex, MutexGuard};
use prometheus_client::metrics::counter::Counter;

/// The maximum total size of the queued log lines. The writer thread may hold the same amount again while it writes.
const WAITING_BYTES: usize = 1 << 20;

/// The queue of lines for one destination. Each `write` is one line, and never waits for the destination.
pub(super) struct Output {
    queue: Mutex<Queue>,
    /// Wakes the writer thread when new lines are queued.
    filled: Condvar,
    /// Signals that the log's writer thread has written all queued lines.
    drained: Condvar,
    dropped: Counter,
}

#[derive(Default)]
struct Queue {
    lines: Vec<Vec<u8>>,
    bytes: usize,
    /// The number of lines dropped because the queue was full, since the writer thread last emptied it.
    refused: u64,
    is_busy: bool,
}

impl Output {
    /// Starts the writer thread. `report` is called with the number of dropped lines as soon as the destination accepts lines again.
    pub(super) fn start(
        destination: impl Write + Send + 'static,
        dropped: Counter,
        report: impl Fn(u64) + Send + 'static,
    ) -> io::Result<Arc<Output>> {
        let output = Arc::new(Output {
            queue: Mutex::default(),
            filled: Condvar::new(),
            drained: Condvar::new(),
            dropped,
        });
        let of_thread = Arc::clone(&output);
        std::thread::Builder::new()
            .name("log".to_owned())
            .spawn(move || of_thread.run(destination, report))?;
        Ok(output)
    }

    /// Queues a line even if the queue is full.
    pub(super) fn insist(&self, line: Vec<u8>) {
        self.push(self.lock(), line);
    }

    /// Waits until all lines are written, or until `timeout` expires.
    pub(super) fn drain(&self, timeout: Duration) {
        self.drained.wait_while_for(&mut self.lock(), |queue| queue.is_busy, timeout);
    }

    fn push(&self, mut queue: MutexGuard<'_, Queue>, line: Vec<u8>) {
        queue.bytes += line.len();
        queue.lines.push(line);
        queue.is_busy = true;
        drop(queue);
        self.filled.notify_one();
    }

    fn run(&self, mut destination: impl Write, report: impl Fn(u64)) {
        let mut unreported = 0;
        loop {
            let Queue { lines, refused, .. } = self.take();
            unreported += refused;
            let mut is_working = false;
            for line in lines {
                is_working = destination.write_all(&line).is_ok();
                if !is_working {
                    self.dropped.inc();
                    unreported += 1;
                }
            }
            if is_working && unreported > 0 {
                report(std::mem::take(&mut unreported));
            }
        }
    }

    /// Blocks until lines are queued, then takes all of them.
    fn take(&self) -> Queue {
        let mut queue = self.lock();
        while queue.lines.is_empty() {
            queue.is_busy = false;
            self.drained.notify_all();
            self.filled.wait(&mut queue);
        }
        std::mem::replace(&mut *queue, Queue { is_busy: true, ..Queue::default() })
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock()
    }
}

impl Write for &Output {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let mut queue = self.lock();
        if queue.bytes + line.len() <= WAITING_BYTES {
            self.push(queue, line.to_vec());
        } else {
            queue.refused += 1;
            self.dropped.inc();
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};
    use std::sync::mpsc::channel;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(120);

    #[test]
    fn a_stalled_reader_costs_lines_that_are_counted_and_reported() {
        let (reader, pipe) = io::pipe().expect("a pipe");
        let (dropped, (report, reports)) = (Counter::default(), channel());
        let report = move |lost| report.send(lost).expect("the test listens");
        let output = Output::start(pipe, dropped.clone(), report).expect("a thread");
        // Far more than the pipe and the queue hold together. None of these calls may wait.
        let lines = 8 * WAITING_BYTES as u64 / 1_000;
        for number in 0..lines {
            (&*output).write_all(format!("{number:0999}\n").as_bytes()).expect("it never fails");
        }
        assert!(dropped.get() > lines / 2);
        output.insist(b"the end\n".to_vec());
        output.drain(Duration::from_millis(1));

        let read = BufReader::new(reader).lines().map(|line| line.expect("text"));
        let numbers: Vec<u64> = read
            .take_while(|line| line != "the end")
            .map(|line| line.parse().expect("a whole line"))
            .collect();
        assert!(numbers.is_sorted());
        assert_eq!(numbers.len() as u64 + dropped.get(), lines);
        output.drain(TIMEOUT);
        assert_eq!(reports.try_iter().sum::<u64>(), dropped.get());
    }

    #[test]
    fn lines_that_cannot_be_written_are_counted_and_cause_no_further_lines() {
        let (dropped, (report, reports)) = (Counter::default(), channel());
        let no_room = io::Cursor::new([0_u8; 0]);
        let report = move |lost| report.send(lost).expect("the test listens");
        let output = Output::start(no_room, dropped.clone(), report).expect("a thread");
        (0..3).for_each(|_| (&*output).write_all(b"a line\n").expect("it never fails"));
        output.drain(TIMEOUT);
        assert_eq!((dropped.get(), reports.try_iter().count()), (3, 0));
    }
}
