//! A simulated disk with a volatile write cache, like that of a real drive. A write is acknowledged at once, but is
//! durable only after a later flush is acknowledged. At a power cut, each sector written since the last flush randomly
//! and independently keeps its new or its old contents.
//!
//! Power is cut during writes, when there is data to lose. A flush in progress is then not acknowledged until the
//! process that waits for it can no longer send anything.
//!
//! The disk is the only file of a FUSE file system. It backs a loop device, which turns flushes into `fsync` calls.
//! This module does not interpret the stored data.

use std::collections::HashMap;
use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, UNIX_EPOCH};

use anyhow::{Context as _, Result};
use bizra_test_support::random::Random;
use fuser::{
    BackgroundSession, Config, Errno, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation, INodeNo,
    LockOwner, MountOption, OpenFlags, ReplyAttr, ReplyData, ReplyEmpty, ReplyEntry, ReplyOpen, ReplyWrite, Request,
    WriteFlags,
};

use crate::leftovers::Leftovers;

/// The unit that a drive writes atomically.
const SECTOR_BYTES: usize = 512;

/// How long the kernel may cache the file's attributes. Its size never changes.
const ATTRIBUTE_TTL: Duration = Duration::from_hours(1);

/// The file's name and inode number.
const NAME: &str = "disk";
const FILE: INodeNo = INodeNo(2);

type Sector = [u8; SECTOR_BYTES];

/// The power is cut when up to 2 to the power of this many sectors are unflushed.
const UNFLUSHED_BITS_MAX: u64 = 12;

/// Maximum wait for that many unflushed sectors.
const WAIT_TIMEOUT: Duration = Duration::from_millis(200);

/// A running disk.
pub(crate) struct Disk {
    path: PathBuf,
    medium: Arc<Mutex<Medium>>,
    /// `None` after the disk is shut down.
    session: Option<BackgroundSession>,
}

/// The disk's contents, including unflushed writes.
struct Medium {
    image: File,
    bytes: u64,
    /// Previous contents of the sectors written since the last flush.
    unflushed: HashMap<u64, Sector>,
    power: Power,
    /// Flushes that arrived after the cut.
    unanswered: Vec<ReplyEmpty>,
}

/// The power state, which determines how the disk handles requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Power {
    On,
    /// On until this many sectors are unflushed.
    Failing(usize),
    /// Writes are discarded, and flushes are not acknowledged.
    Cut,
    /// Writes are discarded and flushes are acknowledged, because no process that could act on them is running.
    Off,
}

impl Disk {
    /// Serves the fixed-size file `image` in a new directory.
    pub(crate) fn make(image: &Path, folder: &Path, leftovers: &mut Leftovers) -> Result<Self> {
        let subject = || format!("a disk in {}", folder.display());
        std::fs::create_dir_all(folder).with_context(subject)?;
        let medium = Arc::new(Mutex::new(Medium::open(image).with_context(subject)?));
        let mut config = Config::default();
        config.mount_options = vec![MountOption::FSName("bizra-faults".to_owned())];
        leftovers.mount(folder)?;
        let session = fuser::spawn_mount(FuseFile(Arc::clone(&medium)), folder, &config).with_context(subject)?;
        Ok(Self { path: folder.join(NAME), medium, session: Some(session) })
    }

    /// Returns the path of the backing file for a loop device.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Cuts the power shortly, during a write if there is one. Discards some unflushed sectors and all later writes.
    /// Returns the number of sectors lost.
    pub(crate) fn cut(&self, random: &mut Random) -> Result<u64> {
        let unflushed = 1 << random.below(UNFLUSHED_BITS_MAX + 1);
        lock(&self.medium).power = Power::Failing(unflushed);
        let deadline = Instant::now() + WAIT_TIMEOUT;
        while lock(&self.medium).power != Power::Cut && Instant::now() < deadline {
            std::thread::sleep(Duration::from_micros(100));
        }
        lock(&self.medium).cut(random).with_context(|| self.path.display().to_string())
    }

    /// Releases the pending flushes so that the writers can exit. Call this only when they can no longer send anything.
    pub(crate) fn power_off(&self) {
        let mut medium = lock(&self.medium);
        medium.power = Power::Off;
        medium.unanswered.drain(..).for_each(ReplyEmpty::ok);
    }

    /// Restores power. All earlier users of the disk must be gone.
    pub(crate) fn power_on(&self) {
        lock(&self.medium).power = Power::On;
    }

    /// Shuts the disk down. It must no longer be in use.
    pub(crate) fn end(mut self) {
        self.session.take();
    }
}

impl Drop for Disk {
    /// After a failed run, a loop device is still attached, and dropping the session would block forever. The session
    /// keeps serving instead, until [`Leftovers`] has removed the loop device and then the FUSE mount.
    fn drop(&mut self) {
        self.power_off();
        std::mem::forget(self.session.take());
    }
}

fn lock(medium: &Mutex<Medium>) -> MutexGuard<'_, Medium> {
    medium.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Medium {
    fn open(image: &Path) -> io::Result<Self> {
        let image = File::options().read(true).write(true).open(image)?;
        Ok(Self {
            bytes: image.metadata()?.len(),
            image,
            unflushed: HashMap::new(),
            power: Power::On,
            unanswered: Vec::new(),
        })
    }

    fn write(&mut self, offset: u64, data: &[u8]) -> io::Result<()> {
        if matches!(self.power, Power::Cut | Power::Off) {
            return Ok(());
        }
        let first = offset / SECTOR_BYTES as u64;
        for sector in first..(offset + data.len() as u64).div_ceil(SECTOR_BYTES as u64) {
            if !self.unflushed.contains_key(&sector) {
                let mut old = [0; SECTOR_BYTES];
                self.image.read_exact_at(&mut old, sector * SECTOR_BYTES as u64)?;
                self.unflushed.insert(sector, old);
            }
        }
        self.image.write_all_at(data, offset)?;
        if matches!(self.power, Power::Failing(unflushed) if self.unflushed.len() >= unflushed) {
            self.power = Power::Cut;
        }
        Ok(())
    }

    fn read(&self, offset: u64, bytes: usize) -> io::Result<Vec<u8>> {
        let bytes = self.bytes.saturating_sub(offset).min(bytes as u64);
        let mut data = vec![0; bytes as usize];
        self.image.read_exact_at(&mut data, offset)?;
        Ok(data)
    }

    /// Flushes the cache. Returns whether the flush may be acknowledged.
    fn flush(&mut self) -> bool {
        if matches!(self.power, Power::On | Power::Failing(_)) {
            self.unflushed.clear();
        }
        self.power != Power::Cut
    }

    fn cut(&mut self, random: &mut Random) -> io::Result<u64> {
        self.power = Power::Cut;
        // Vary the loss from almost nothing to almost everything.
        let chance = random.below(101);
        let mut lost: Vec<(u64, Sector)> = self.unflushed.drain().collect();
        // Sort, so that a seed reproduces the choice.
        lost.sort_unstable_by_key(|(sector, _)| *sector);
        lost.retain(|_| random.percent(chance));
        for (sector, old) in &lost {
            self.image.write_all_at(old, sector * SECTOR_BYTES as u64)?;
        }
        Ok(lost.len() as u64)
    }
}

/// The FUSE file system that exposes the disk to the kernel.
struct FuseFile(Arc<Mutex<Medium>>);

impl FuseFile {
    fn attributes(&self, number: INodeNo) -> FileAttr {
        let (kind, size) = match number {
            FILE => (FileType::RegularFile, lock(&self.0).bytes),
            _ => (FileType::Directory, 0),
        };
        FileAttr {
            ino: number,
            size,
            blocks: size / 512,
            atime: UNIX_EPOCH,
            mtime: UNIX_EPOCH,
            ctime: UNIX_EPOCH,
            crtime: UNIX_EPOCH,
            kind,
            perm: 0o700,
            nlink: 1,
            uid: 0,
            gid: 0,
            rdev: 0,
            blksize: 4_096,
            flags: 0,
        }
    }
}

impl Filesystem for FuseFile {
    fn lookup(&self, _: &Request, _: INodeNo, name: &OsStr, reply: ReplyEntry) {
        if name == NAME {
            reply.entry(&ATTRIBUTE_TTL, &self.attributes(FILE), Generation(0));
        } else {
            reply.error(Errno::ENOENT);
        }
    }

    fn getattr(&self, _: &Request, number: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        reply.attr(&ATTRIBUTE_TTL, &self.attributes(number));
    }

    fn open(&self, _: &Request, _: INodeNo, _: OpenFlags, _: bool, reply: ReplyOpen) {
        // Bypass the page cache, which would retain data that the disk has lost.
        reply.opened(FileHandle(0), FopenFlags::FOPEN_DIRECT_IO);
    }

    fn read(
        &self,
        _: &Request,
        _: INodeNo,
        _: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        match lock(&self.0).read(offset, size as usize) {
            Ok(data) => reply.data(&data),
            Err(error) => reply.error(error.into()),
        }
    }

    fn write(
        &self,
        _: &Request,
        _: INodeNo,
        _: FileHandle,
        offset: u64,
        data: &[u8],
        _: WriteFlags,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        match lock(&self.0).write(offset, data) {
            Ok(()) => reply.written(data.len() as u32),
            Err(error) => reply.error(error.into()),
        }
    }

    fn fsync(&self, _: &Request, _: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        let mut medium = lock(&self.0);
        if medium.flush() {
            reply.ok();
        } else {
            medium.unanswered.push(reply);
        }
    }

    fn flush(&self, _: &Request, _: INodeNo, _: FileHandle, _: LockOwner, reply: ReplyEmpty) {
        // FUSE calls this when a file is closed. It is not a disk flush.
        reply.ok();
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    const SECTORS: usize = 200;

    #[test]
    fn a_cut_loses_only_unflushed_sectors() {
        let path = std::env::temp_dir().join(format!("bizra-disk-{}", std::process::id()));
        let (mut some, mut random) = (0, Random::new(1));
        for _ in 0..20 {
            std::fs::write(&path, vec![1; SECTORS * SECTOR_BYTES]).unwrap();
            let mut medium = Medium::open(&path).unwrap();
            medium.write(0, &vec![2; SECTORS / 2 * SECTOR_BYTES]).unwrap();
            assert!(medium.flush());
            // Write twice: a lost sector must revert to its contents at the flush.
            medium.write(0, &vec![3; SECTORS * SECTOR_BYTES]).unwrap();
            medium.write(0, &vec![4; SECTORS * SECTOR_BYTES]).unwrap();
            let lost = medium.cut(&mut random).unwrap();
            medium.write(0, &[5; SECTOR_BYTES]).unwrap();
            assert!(!medium.flush(), "a flush after the cut must not be acknowledged");
            let left = medium.read(0, SECTORS * SECTOR_BYTES).unwrap();
            let old = |sector: usize| if sector < SECTORS / 2 { 2 } else { 1 };
            let all = left.as_chunks::<SECTOR_BYTES>().0.iter().enumerate();
            let forgotten = all.clone().filter(|(sector, bytes)| **bytes == [old(*sector); SECTOR_BYTES]).count();
            let kept = all.filter(|(_, bytes)| **bytes == [4; SECTOR_BYTES]).count();
            assert_eq!((forgotten as u64, forgotten + kept), (lost, SECTORS));
            some += u64::from(forgotten > 0 && kept > 0);
        }
        assert!(some > 10, "{some}");
        std::fs::remove_file(path).unwrap();
    }
}
