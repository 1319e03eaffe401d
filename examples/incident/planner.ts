/**
 * A preventive shard in a process of its own: it plans how many workers a service needs from what the service measures, and starts them one
 * by one. Arguments: the home of the fleet, its name, the address of the service.
 */
import { openShard } from 'skein';
import type { ServiceState } from './service.ts';
import { TIMING } from './timing.ts';

/** What it tells whoever started it, to be shown. */
export type Told =
  | { readonly is: 'open' }
  | {
      readonly is: 'plan';
      readonly state: ServiceState;
      readonly workers: number;
      readonly fence: number;
      readonly isRecalled: boolean;
    }
  | { readonly is: 'started'; readonly workers: number };

const BUSY_SHARE = 0.7; // of a worker's time: above it requests begin to wait for each other
const [home, name, service] = process.argv.slice(2) as [string, string, string];
const tell = (told: Told): void => void process.send!(told);

async function call(path: string, method = 'GET'): Promise<ServiceState> {
  const answer = await fetch(`${service}${path}`, { method });
  if (!answer.ok) throw new Error(`the service rejected ${path}: ${await answer.text()}`);
  return (await answer.json()) as ServiceState;
}

const shard = await openShard({
  home,
  name,
  kind: 'workload',
  scope: { workload: 'preventive' },
  timing: TIMING,
  growth: { helpersMax: 0 },
  work: {
    capacity_planner: async ({ input, entity, fence, signal }) => {
      let state = await call('/state');
      const isRecalled = typeof input === 'number';
      const workers = isRecalled ? input : Math.ceil((state.perSecond * state.requestMs) / 1000 / BUSY_SHARE);
      tell({ is: 'plan', state, workers, fence, isRecalled });
      while (state.workers < workers && !signal.aborted) {
        state = await call(`/workers?fence=${fence}`, 'POST');
        await shard.share(entity!, { workers: state.workers });
        tell({ is: 'started', workers: state.workers });
      }
      return state.workers;
    },
  },
});
process.on('message', () => void shard.retire().then(() => process.exit()));
process.on('disconnect', () => process.exit());
tell({ is: 'open' });
