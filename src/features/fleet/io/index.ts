/** The processes of external agents, and the file of a backlog. */
export { queryBacklog } from './backlog-file.ts';
export { type Exit, Program, type ProgramSpec } from './program.ts';
