/** Handlers for `agent()` that run outside this process. */
export { a2a, type A2aOptions } from './a2a.ts';
export type { ExternalHandler } from './answer.ts';
export { command, type CommandOptions } from './command.ts';
export { http, type HttpOptions } from './http.ts';
export { worker, type WorkerOptions } from './worker.ts';
