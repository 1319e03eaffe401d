/**
 * The I/O of backups: which files of a state directory are included, the archive format, chains of
 * incremental backups, and safe copies of databases.
 */
export { Archive, ArchiveError, ArchiveWriter, flushTree } from './archive.ts';
export {
  Chain,
  CHAIN_SCHEMA,
  databasePart,
  earlierLinks,
  FILE_CHANGES,
  type LinkName,
  LinkWriter,
  openLink,
  splitName,
} from './chain.ts';
export { prepareRestoredDatabase, copyDatabase } from './database-copy.ts';
export { type DatabaseChanges, type DiffDatabase, diffDatabase } from './database-rows.ts';
export { type StateFile, partKind, listStateFiles, MEMBER_COMMITS } from './parts.ts';
export {
  type ArchiveSink,
  type ArchiveSource,
  type ArchiveStorage,
  FILE_STORAGE,
} from './storage.ts';
