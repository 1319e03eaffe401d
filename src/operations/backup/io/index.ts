/** The I/O of backups: which files of a state directory are included, the archive format, and safe copies of databases. */
export { Archive, ArchiveError, ArchiveWriter, flushTree } from './archive.ts';
export { prepareRestoredDatabase, copyDatabase } from './database-copy.ts';
export { type StateFile, partKind, listStateFiles } from './parts.ts';
