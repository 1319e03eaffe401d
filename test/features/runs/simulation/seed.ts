/**
 * One seed with its whole trace:
 * `node test/features/runs/simulation/seed.ts <seed> [crash at step]`.
 */
import { simulate } from '../../../../src/runtime/simulation/index.ts';
import { describeRun } from '../../../runtime/simulation/describe-run.ts';
import { drawPlan, WorkWorld } from './work-world.ts';

// Simulated messages are checked too.
await import('../../../../src/runtime/embedded/schema-library.ts');
const [seed = '0', step] = process.argv.slice(2);
const result = simulate(
  { seed, trace: true, ...(step === undefined ? {} : { crashAtStep: Number(step) }) },
  (simulation) => new WorkWorld(simulation, drawPlan(simulation.random.stream('plan'))),
);
console.log(`${result.trace.join('\n')}\n\n${describeRun(result)}`);
