/** Tasks that arrive through the A2A protocol. */
export { KeptTasks, Work } from './work.ts';
