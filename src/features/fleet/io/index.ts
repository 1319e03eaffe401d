/** The processes of external agents, the file of a backlog, and the encryption of existing files. */
export { queryBacklog } from './backlog-file.ts';
export { type Exit, Program, type ProgramSpec } from './program.ts';
export { encryptColumns, encryptFiles, STORE_COLUMNS } from './encrypt-existing.ts';
