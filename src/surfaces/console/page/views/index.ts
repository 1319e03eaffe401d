/**
 * The registry of the console's areas. Each export is an `Area`: one feature, with the views and
 * other parts that it adds to the page.
 */

// Inbox and halts
export { HALT } from './halt.tsx';
export { INBOX } from './inbox/inbox.tsx';

// Runs
export { RUNS } from './runs/runs.tsx';

// Fleets
export { FLEETS } from './fleets/fleets.tsx';
export { SEARCH } from './search/search.tsx';

// Spending
export { SPENDING } from './spending.tsx';

// Memory, policy and ledger
export { LEDGER } from './ledger.tsx';
export { MEMORY } from './memory.tsx';
export { POLICY } from './policy.tsx';

// Mesh
export { MESH } from './mesh/mesh.tsx';

// Sign-in
export { ACCESS } from '../access.tsx';
