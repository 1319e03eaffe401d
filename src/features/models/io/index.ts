/** The HTTP proxy in front of the model servers. */
export { type Call as ModelCall, serveModels } from './proxy.ts';
export type { Tally as ModelTally } from './tally.ts';
export type { KvOptions } from './kv-admission.ts';
