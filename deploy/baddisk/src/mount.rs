//! The disk as a file system that processes can use: FUSE's requests, one method of [`Disk`] each.
//!
//! Nothing is cached by the kernel, neither bytes nor names: after a power cut everybody sees what
//! is left.

use crate::disk::Disk;
use fuser::{
    BsdFileFlags, Config, Errno, FileAttr, FileHandle, FileType, Filesystem, FopenFlags,
    Generation, INodeNo, LockOwner, MountOption, OpenFlags, Owner, RenameFlags, ReplyAttr,
    ReplyCreate, ReplyData, ReplyDirectory, ReplyEmpty, ReplyEntry, ReplyOpen, ReplyStatfs,
    ReplyWrite, Request, Session, TimeOrNow, WriteFlags,
};
use std::ffi::OsStr;
use std::fs::Metadata;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

/// Requests served at a time: a sync, or a slow write, holds up few others.
const THREADS: usize = 4;
const UNCACHED: Duration = Duration::ZERO;
/// `O_EXCL` as Linux has it on x86-64 and ARM.
const O_EXCL: i32 = 0o200;

/// Serves `disk` at the directory `at` until it is unmounted. `ready` is called once it can be
/// used.
///
/// # Errors
/// It cannot be mounted: that takes root and `/dev/fuse`.
pub fn serve(
    disk: Arc<Disk>,
    at: &Path,
    ready: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let mut config = Config::default();
    config.mount_options = vec![
        MountOption::FSName("baddisk".to_owned()),
        MountOption::NoAtime,
    ];
    config.n_threads = Some(THREADS);
    config.clone_fd = true;
    let session = Session::new(Mounted(disk), at, &config)?.spawn()?;
    ready()?;
    Ok(session.join()?)
}

struct Mounted(Arc<Disk>);

fn attributes(id: u64, metadata: &Metadata) -> io::Result<FileAttr> {
    Ok(FileAttr {
        ino: INodeNo(id),
        ..FileAttr::try_from(metadata)?
    })
}

impl Filesystem for Mounted {
    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let found = self.0.find(parent.0, Path::new(name));
        entry(found, reply);
    }

    fn getattr(&self, _: &Request, ino: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        match self
            .0
            .metadata(ino.0)
            .and_then(|metadata| attributes(ino.0, &metadata))
        {
            Ok(found) => reply.attr(&UNCACHED, &found),
            Err(error) => reply.error(Errno::from(error)),
        }
    }

    fn setattr(
        &self,
        _: &Request,
        ino: INodeNo,
        _mode: Option<u32>,
        _uid: Option<u32>,
        _gid: Option<u32>,
        size: Option<u64>,
        _atime: Option<TimeOrNow>,
        _mtime: Option<TimeOrNow>,
        _ctime: Option<SystemTime>,
        _fh: Option<FileHandle>,
        _crtime: Option<SystemTime>,
        _chgtime: Option<SystemTime>,
        _bkuptime: Option<SystemTime>,
        _flags: Option<BsdFileFlags>,
        _kill_suid_gid: bool,
        reply: ReplyAttr,
    ) {
        let resized = size.map_or(Ok(()), |size| self.0.resize(ino.0, size));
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
        mode: u32,
        umask: u32,
        _: Owner,
        reply: ReplyEntry,
    ) {
        entry(
            self.0.make_dir(parent.0, Path::new(name), mode & !umask),
            reply,
        );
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
            return reply.error(Errno::EINVAL);
        }
        done(
            self.0.rename(
                (parent.0, Path::new(name)),
                (newparent.0, Path::new(newname)),
            ),
            reply,
        );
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
        mode: u32,
        umask: u32,
        flags: i32,
        _: bool,
        _: Owner,
        reply: ReplyCreate,
    ) {
        let made = self.0.create(
            parent.0,
            Path::new(name),
            mode & !umask,
            flags & O_EXCL != 0,
        );
        match made.and_then(|(id, metadata)| attributes(id, &metadata)) {
            Ok(found) => {
                reply.created(
                    &UNCACHED,
                    &found,
                    Generation(0),
                    FileHandle(0),
                    FopenFlags::FOPEN_DIRECT_IO,
                );
            }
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
            Ok(count) => {
                reply.written(u32::try_from(count).expect("the kernel asks for less than 4 GiB"))
            }
            Err(error) => reply.error(Errno::from(error)),
        }
    }

    /// At each close: nothing to do, since nothing waits here.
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

    fn fsyncdir(
        &self,
        _: &Request,
        ino: INodeNo,
        _: FileHandle,
        _datasync: bool,
        reply: ReplyEmpty,
    ) {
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
        for (index, found) in entries
            .into_iter()
            .enumerate()
            .skip(usize::try_from(offset).unwrap_or(usize::MAX))
        {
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
        match rustix::fs::statvfs(self.0.files()) {
            Ok(below) => {
                let blocks = |bytes: u64| bytes / below.f_frsize;
                let free = self
                    .0
                    .faults
                    .now()
                    .room_bytes
                    .map_or(below.f_bavail, blocks)
                    .min(below.f_bavail);
                let (size, names) = (
                    |of: u64| u32::try_from(of).unwrap_or(u32::MAX),
                    below.f_namemax,
                );
                let (files, unused) = (below.f_files, below.f_ffree);
                let (block, fragment) = (size(below.f_bsize), size(below.f_frsize));
                reply.statfs(
                    below.f_blocks,
                    free,
                    free,
                    files,
                    unused,
                    block,
                    size(names),
                    fragment,
                );
            }
            Err(error) => reply.error(Errno::from(io::Error::from(error))),
        }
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
