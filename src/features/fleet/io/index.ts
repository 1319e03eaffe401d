/** The processes of external agents. */
export { type Exit, Program, type ProgramSpec } from './program.ts';
