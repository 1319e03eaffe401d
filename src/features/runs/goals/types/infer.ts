/**
 * Entry point of the `infer` agent of the types goals. It adds types inferred from how the code
 * uses each value, using the compiler's quick fixes.
 */
import { runTypesAgent } from './annotation-agent.ts';

await runTypesAgent('infer');
