/** The HTTP proxy in front of the model servers. */
export { type Call as ModelCall, type Tally as ModelTally, serveModels } from './front.ts';
