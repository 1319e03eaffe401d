/**
 * The I/O adapters of fleets: the processes of external agents, the SQLite file of messages queued
 * while a fleet is down, and the encryption of existing files.
 */
export { queryBacklog } from './backlog-file.ts';
export { type Exit, Program, type ProgramSpec } from './program.ts';
export { encryptColumns, encryptFiles, STORE_COLUMNS } from './encrypt-existing.ts';
