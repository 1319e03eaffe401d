/** The areas of the console. Every export is an `Area`. */

// Inbox and halts
export { HALT } from './halt.ts';
export { INBOX } from './inbox.ts';

// Runs
export { RUNS } from './runs.ts';

// Fleets
export { FLEETS } from './fleets.ts';

// Memory, policy and ledger
export { LEDGER } from './ledger.ts';
export { MEMORY } from './memory.ts';
export { POLICY } from './policy.ts';

// Mesh
export { MESH } from './mesh.ts';

// Sign-in
export { ACCESS } from '../access.ts';
