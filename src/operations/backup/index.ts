/** Backup and restore of a state directory. */
export { isRestoring } from './restoring.ts';
export { backUp, type BackupReport } from './backup.ts';
export { restore, type RestoreReport } from './restore.ts';
