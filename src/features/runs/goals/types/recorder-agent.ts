/**
 * Entry point of the `recorder` agent of the types goals. It adds types derived from the values
 * that the package's tests actually passed.
 */
import { runTypesAgent } from './annotation-agent.ts';

await runTypesAgent('recorder');
