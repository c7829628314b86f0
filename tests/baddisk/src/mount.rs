//! Serves a [`BadDisk`] through FUSE.
//!
//! The kernel caches neither data nor names, so a power loss is visible at once.

use crate::disk::BadDisk;
use fuser::{
    Config, Errno, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation, INodeNo,
    LockOwner, Mode, MountOption, OpenFlags, Owner, RenameFlags, ReplyAttr, ReplyCreate, ReplyData,
    ReplyDirectory, ReplyEmpty, ReplyEntry, ReplyOpen, ReplyStatfs, ReplyWrite, Request,
    SecurityContext, Session, SetAttr, WriteFlags,
};
use std::ffi::OsStr;
use std::fs::Metadata;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// Several threads serve requests, so that a sync or a slow write does not block the others.
const THREADS: usize = 4;
/// The time for which the kernel may cache a reply.
const UNCACHED: Duration = Duration::ZERO;
/// The value of `O_EXCL` on Linux for x86-64 and ARM.
const O_EXCL: i32 = 0o200;

/// Mounts `disk` at the directory `at` and serves it on background threads.
pub fn mount(disk: Arc<BadDisk>, at: &Path) -> io::Result<fuser::BackgroundSession> {
    let mut config = Config::default();
    config.mount_options = vec![
        MountOption::FSName("baddisk".to_owned()),
        MountOption::NoAtime,
    ];
    config.n_threads = Some(THREADS);
    config.clone_fd = true;
    Session::new(Mounted(disk), at, &config)?.spawn()
}

/// Translates FUSE requests into calls of the disk.
struct Mounted(Arc<BadDisk>);

fn attributes(id: u64, metadata: &Metadata) -> io::Result<FileAttr> {
    Ok(FileAttr {
        ino: INodeNo(id),
        ..FileAttr::try_from(metadata)?
    })
}

impl Filesystem for Mounted {
    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        entry(self.0.find(parent.0, name.as_ref()), reply);
    }

    fn getattr(&self, _: &Request, ino: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        let metadata = self.0.metadata(ino.0);
        match metadata.and_then(|metadata| attributes(ino.0, &metadata)) {
            Ok(found) => reply.attr(&UNCACHED, &found),
            Err(error) => reply.error(Errno::from(error)),
        }
    }

    fn setattr(
        &self,
        _: &Request,
        ino: INodeNo,
        changes: SetAttr,
        _: Option<FileHandle>,
        _kill_suid_gid: bool,
        reply: ReplyAttr,
    ) {
        let resized = changes
            .size
            .map_or(Ok(()), |size| self.0.resize(ino.0, size));
        match resized.and_then(|()| attributes(ino.0, &self.0.metadata(ino.0)?)) {
            Ok(found) => reply.attr(&UNCACHED, &found),
            Err(error) => reply.error(Errno::from(error)),
        }
    }

    fn mkdir(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        umask: Mode,
        _: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let created = self
            .0
            .make_dir(parent.0, name.as_ref(), u32::from((mode & !umask).bits()));
        entry(created, reply);
    }

    fn unlink(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        done(self.0.remove(parent.0, Path::new(name)), reply);
    }

    fn rename(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        newparent: INodeNo,
        newname: &OsStr,
        flags: RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        if !flags.is_empty() {
            reply.error(Errno::EINVAL);
        } else if parent != newparent {
            reply.error(Errno::EXDEV);
        } else {
            let renamed = self.0.rename(parent.0, name.as_ref(), newname.as_ref());
            done(renamed, reply);
        }
    }

    fn open(&self, _: &Request, ino: INodeNo, _: OpenFlags, _: bool, reply: ReplyOpen) {
        match self.0.open_file(ino.0) {
            Ok(()) => reply.opened(FileHandle(0), FopenFlags::FOPEN_DIRECT_IO),
            Err(error) => reply.error(Errno::from(error)),
        }
    }

    fn create(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        umask: Mode,
        flags: OpenFlags,
        _: bool,
        _: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        let mode = u32::from((mode & !umask).bits());
        let exclusive = flags.0 & O_EXCL != 0;
        let created = self.0.create(parent.0, name.as_ref(), mode, exclusive);
        let direct = FopenFlags::FOPEN_DIRECT_IO;
        match created.and_then(|(id, metadata)| attributes(id, &metadata)) {
            Ok(found) => reply.created(&UNCACHED, &found, Generation(0), FileHandle(0), direct),
            Err(error) => reply.error(Errno::from(error)),
        }
    }

    fn read(
        &self,
        _: &Request,
        ino: INodeNo,
        _: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        match self.0.read(ino.0, offset, size as usize) {
            Ok(data) => reply.data(&data),
            Err(error) => reply.error(Errno::from(error)),
        }
    }

    fn write(
        &self,
        _: &Request,
        ino: INodeNo,
        _: FileHandle,
        offset: u64,
        data: &[u8],
        _: WriteFlags,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        match self.0.write(ino.0, offset, data) {
            Ok(count) => reply.written(count as u32),
            Err(error) => reply.error(Errno::from(error)),
        }
    }

    /// Runs at each close. There is no buffer to flush.
    fn flush(&self, _: &Request, _: INodeNo, _: FileHandle, _: LockOwner, reply: ReplyEmpty) {
        reply.ok();
    }

    fn release(
        &self,
        _: &Request,
        ino: INodeNo,
        _: FileHandle,
        _: OpenFlags,
        _: Option<LockOwner>,
        _: bool,
        reply: ReplyEmpty,
    ) {
        self.0.release(ino.0);
        reply.ok();
    }

    fn fsync(&self, _: &Request, ino: INodeNo, _: FileHandle, _datasync: bool, reply: ReplyEmpty) {
        done(self.0.sync(ino.0), reply);
    }

    fn fsyncdir(&self, _: &Request, ino: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        done(self.0.sync_dir(ino.0), reply);
    }

    fn readdir(
        &self,
        _: &Request,
        ino: INodeNo,
        _: FileHandle,
        offset: u64,
        mut reply: ReplyDirectory,
    ) {
        let entries = match self.0.list(ino.0) {
            Ok(entries) => entries,
            Err(error) => return reply.error(Errno::from(error)),
        };
        for (index, found) in entries.into_iter().enumerate().skip(offset as usize) {
            let kind = if found.is_dir {
                FileType::Directory
            } else {
                FileType::RegularFile
            };
            if reply.add(INodeNo(found.id), index as u64 + 1, kind, found.name) {
                break;
            }
        }
        reply.ok();
    }

    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        let real = match rustix::fs::statvfs(&self.0.files) {
            Ok(real) => real,
            Err(error) => return reply.error(io::Error::from(error).into()),
        };
        let room_bytes = self.0.faults.0.lock().room_bytes.unwrap_or(u64::MAX);
        let free = real.f_bavail.min(room_bytes / real.f_frsize);
        reply.statfs(
            real.f_blocks,
            free,
            free,
            real.f_files,
            real.f_ffree,
            real.f_bsize as u32,
            real.f_namemax as u32,
            real.f_frsize as u32,
        );
    }
}

fn entry(found: io::Result<(u64, Metadata)>, reply: ReplyEntry) {
    match found.and_then(|(id, metadata)| attributes(id, &metadata)) {
        Ok(found) => reply.entry(&UNCACHED, &found, Generation(0)),
        Err(error) => reply.error(Errno::from(error)),
    }
}

fn done(outcome: io::Result<()>, reply: ReplyEmpty) {
    match outcome {
        Ok(()) => reply.ok(),
        Err(error) => reply.error(Errno::from(error)),
    }
}
