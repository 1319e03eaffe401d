/** The I/O of backups: which files of a state directory are included, the archive format, and safe copies of databases. */
export { Archive, ArchiveError, ArchiveWriter, flushed, type Part } from './archive.ts';
export { beginNewLife, copyDatabase } from './new-life.ts';
export { type Found, type PartKind, partKind, partsIn } from './parts.ts';
