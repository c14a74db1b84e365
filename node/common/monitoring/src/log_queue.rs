//! A bounded queue of log lines with its own thread, so that a stalled reader of the log blocks no other thread.
//!
//! A full queue drops its oldest lines, because the newest explain an exit. `tracing-appender` drops the newest, cannot
//! be flushed after a panic, and reports a full queue at the exit on a standard stream, which would block too.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, MutexGuard};
use prometheus::IntCounter;

/// Several thousand lines.
const QUEUED_BYTES_MAX: usize = 1 << 20;

/// How long a flush waits for the reader.
const FLUSH_TIME_MAX: Duration = Duration::from_secs(3);

pub(crate) struct LogQueue {
    state: Mutex<State>,
    queued: Condvar,
    written: Condvar,
    dropped_lines: IntCounter,
}

#[derive(Default)]
struct State {
    lines: VecDeque<Vec<u8>>,
    bytes: usize,
    /// When the thread began its current write, if it is writing.
    writing_since: Option<Instant>,
    /// Dropped lines that the log does not mention yet.
    unreported_drops: u64,
}

impl State {
    fn pop(&mut self) -> Option<Vec<u8>> {
        let line = self.lines.pop_front()?;
        self.bytes -= line.len();
        Some(line)
    }
}

impl LogQueue {
    /// Starts the thread, which runs until the process exits.
    pub(crate) fn start(output: impl Write + Send + 'static, dropped_lines: IntCounter) -> io::Result<Arc<Self>> {
        let queue =
            Arc::new(Self { state: Mutex::default(), queued: Condvar::new(), written: Condvar::new(), dropped_lines });
        let shared = Arc::clone(&queue);
        std::thread::Builder::new().name("log".to_owned()).spawn(move || shared.write_lines(output))?;
        Ok(queue)
    }

    /// Queues a line, and never waits for the reader.
    pub(crate) fn push(&self, line: &[u8]) {
        let mut state = self.state.lock();
        while state.bytes + line.len() > QUEUED_BYTES_MAX && state.pop().is_some() {
            state.unreported_drops += 1;
            self.dropped_lines.inc();
        }

        state.bytes += line.len();
        state.lines.push_back(line.to_vec());
        self.queued.notify_one();
    }

    /// Waits until all lines are written, or for [`FLUSH_TIME_MAX`]. The time that a write has already been blocked
    /// counts, so a stalled reader does not delay every caller.
    pub(crate) fn flush(&self) {
        let mut state = self.state.lock();
        let deadline = state.writing_since.unwrap_or_else(Instant::now) + FLUSH_TIME_MAX;
        let is_busy = |state: &mut State| state.writing_since.is_some() || !state.lines.is_empty();
        self.written.wait_while_until(&mut state, is_busy, deadline);
    }

    fn write_lines(&self, mut output: impl Write) {
        let mut state = self.state.lock();
        loop {
            let Some(line) = state.pop() else {
                self.written.notify_all();
                self.queued.wait(&mut state);
                continue;
            };

            // A report in a full queue would displace a line, and cause another report.
            let has_caught_up = state.lines.is_empty();
            let dropped = if has_caught_up { std::mem::take(&mut state.unreported_drops) } else { 0 };

            state.writing_since = Some(Instant::now());
            MutexGuard::unlocked(&mut state, || {
                // A failure of the log cannot be reported anywhere.
                let _ = output.write_all(&line);
                if dropped > 0 {
                    tracing::warn!(dropped, "dropped log lines, because standard error was not read in time");
                }
            });
            state.writing_since = None;
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::io::{BufRead as _, BufReader};

    use super::*;

    #[test]
    fn a_stalled_reader_blocks_nobody_and_later_gets_the_newest_lines_and_the_rest_are_counted() {
        const LINES: usize = 5_000;
        let (reader, writer) = io::pipe().unwrap();
        let dropped = IntCounter::new("dropped", "dropped").unwrap();
        let queue = LogQueue::start(writer, dropped.clone()).unwrap();

        for number in 1..=LINES {
            queue.push(format!("{number:0999}\n").as_bytes());
        }
        queue.flush();
        assert!(queue.state.lock().bytes <= QUEUED_BYTES_MAX);

        let numbers = BufReader::new(reader).lines().map(|line| line.unwrap().parse::<usize>().unwrap());
        let earlier: Vec<usize> = numbers.take_while(|number| *number != LINES).collect();
        assert!(earlier.is_sorted() && dropped.get() > 0);
        assert_eq!(earlier.len() + 1 + dropped.get() as usize, LINES);
    }
}
