/** Backup and restore of a state directory. */
export { isRestoring } from './restoring.ts';
export type { ArchiveSink, ArchiveStorage } from './io/index.ts';
export { backUp, type BackupOptions, type BackupReport } from './backup.ts';
export { restore, type RestoreOptions, type RestoreReport } from './restore.ts';
