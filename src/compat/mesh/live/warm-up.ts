/** The steps between starting a mesh and using it: wait for the hosts, measure the agents, wait until routing can use the result. */
import type { QuestionOf } from '../../../core/kernel/index.ts';
import type { Asker } from '../../../platform/ask.ts';
import type { MeshQueries, MeshStatus, MeshPlacement } from '../core/index.ts';
import { MEASURE } from '../kpis.ts';
import { SETTLED_MS_MAX } from './broadcaster.ts';
import type { Operations } from './operations.ts';

const GATHERED_MS_MAX = 10_000;
const POLL_MS = 50;
/**
 * The planner is not yet JIT-compiled in the first rounds, so their target time is later: a fixed part plus a part per
 * agent.
 */
const COLD_ROUNDS = 2;
const COLD_MS = 200;
const COLD_AGENT_MS = 0.015;

/** Waits until every agent is running and the mesh is in its normal mode, `FULL`. Returns anyway after `GATHERED_MS_MAX`. */
export async function untilAllReported(status: () => Promise<MeshStatus>, placement: MeshPlacement): Promise<void> {
  for (const until = performance.now() + GATHERED_MS_MAX; performance.now() < until;) {
    const { active, degraded, quarantined, mode } = await status();
    if (active + degraded + quarantined === placement.topology.agents && mode === 'FULL') return;
    await new Promise((resolve) => void setTimeout(resolve, POLL_MS));
  }
}

/**
 * Runs `rounds` operations that only measure the agents' latency. `module` says whether these operations call the module with the
 * user's agent code. It is null for synthetic agents, which have no such module.
 */
export async function measureAgents(
  operations: Operations,
  placement: MeshPlacement,
  rounds: number,
  module: 'called' | 'skipped' | null,
): Promise<void> {
  const payload = module === 'skipped' ? { text: 'measure', probe: true } : { text: 'measure' };
  for (let round = 0; round < rounds; round++) {
    const isCold = module === null && round < COLD_ROUNDS;
    const options = isCold ? { at: Date.now() + COLD_MS + Math.ceil(COLD_AGENT_MS * placement.topology.agents) } : {};
    await operations.run('observe', 'parallel', payload, options, MEASURE);
  }
}

/** Waits until a trial routing query finds an agent. Returns anyway after `SETTLED_MS_MAX`. */
export async function untilRoutable(query: Asker<MeshQueries>): Promise<void> {
  const route: QuestionOf<MeshQueries, 'route'> = { ask: 'route', needs: [{ capability: 'routing' }], limit: 1, now: Date.now() };
  for (const until = performance.now() + SETTLED_MS_MAX; performance.now() < until;) {
    const found = (await query(route))!;
    if (found.ok && found.agents.length > 0) return;
    await new Promise((resolve) => void setTimeout(resolve, POLL_MS));
  }
}
