/** The I/O of backups: which files of a state directory are included, the archive format, and safe copies of databases. */
export { Archive, ArchiveError, ArchiveWriter, flushDirectory, type Part } from './archive.ts';
export { prepareRestoredDatabase, copyDatabase } from './database-copy.ts';
export { type StateFile, type PartKind, partKind, listStateFiles } from './parts.ts';
