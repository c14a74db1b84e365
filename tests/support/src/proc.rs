//! Reads the CPU time and the children of processes from `/proc`.

/// Returns the CPU time of a process in seconds, with a resolution of 10 ms. It is available until the process is
/// reaped.
pub fn cpu_seconds(process: u32) -> Option<f64> {
    let text = std::fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
    name_and_cpu_seconds(&text).map(|(_, seconds)| seconds)
}

/// Returns the children of a process. The children of each thread are in the order in which they were started.
pub fn children(process: u32) -> std::io::Result<Vec<u32>> {
    let lists: String = thread_files(process, "children")?.collect();
    Ok(lists.split_whitespace().flat_map(str::parse).collect())
}

/// Reads a file such as `stat` for each thread of a process. It skips threads that exit in the meantime.
pub fn thread_files(process: u32, name: &'static str) -> std::io::Result<impl Iterator<Item = String>> {
    let threads = std::fs::read_dir(format!("/proc/{process}/task"))?.flatten();
    Ok(threads.flat_map(move |thread| std::fs::read_to_string(thread.path().join(name))))
}

/// Parses the process name and CPU time in seconds from the text of `/proc/PID/stat`.
pub fn name_and_cpu_seconds(text: &str) -> Option<(&str, f64)> {
    // The name is in parentheses and may contain any character. User and system time are the 12th and 13th fields after
    // it.
    let (before, after) = text.rsplit_once(')')?;
    let (_, name) = before.split_once('(')?;
    let mut times = after.split_whitespace().skip(11);
    let mut ticks = || times.next()?.parse::<f64>().ok();
    Some((name, (ticks()? + ticks()?) / rustix::param::clock_ticks_per_second() as f64))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_time_is_parsed_for_any_process_name() {
        let text = "7 (a) b) S 1 7 7 0 -1 4194560 1 0 0 0 250 50 0 0 20 0 1 0 1 1 1";
        let per_second = rustix::param::clock_ticks_per_second() as f64;
        assert_eq!(name_and_cpu_seconds(text), Some(("a) b", 300.0 / per_second)));
        assert_eq!(name_and_cpu_seconds("7 (a S 1"), None);
    }
}
