/**
 * Runs the mesh's scheduler against the latency model of `latency-model.ts`, in virtual time, and counts the agents that commit within
 * the window around each operation's target time. The same options give the same result.
 */
import { InvariantError } from '../../../core/kernel/index.ts';
import { provideValidatorLibrary } from '../../../core/protocol/index.ts';
import { schemaLibrary } from '../../../runtime/embedded/schema-library.ts';
import { SHAPE, type Shape } from '../core/index.ts';
import { PlannerRounds, WINDOW_MS } from './planner.ts';
import { runMesh } from './world.ts';

export interface MeshSimulationOptions {
  /** The number of agents, rounded up to whole sectors. */
  readonly agents: number;
  readonly seed: string;
  /** Operations that only train the latency estimates. */
  readonly warmUp: number;
  readonly operations: number;
  /**
   * If true, also simulates the root, the coordinators, the hosts and the network between them. If false, simulates only the
   * planner that decides when to instruct each agent.
   */
  readonly protocol: boolean;
  /** Called after each operation, warm-up included. */
  onProgress(done: number): void;
}

export interface SimulatedOperation {
  readonly invited: number;
  readonly inWindow: number;
  /** Additional messages to standbys, which are spare agents that can replace a late agent. */
  readonly extra: number;
  /**
   * A baseline for comparison, in which agents act on receipt instead of waiting for the target time, and each message is sent
   * early by the predicted latency. It counts those that would still be in the window. Null if the `protocol` option is set.
   */
  readonly onReceipt: number | null;
}

export interface MeshSimulation {
  readonly agents: number;
  readonly windowMs: number;
  readonly operations: readonly SimulatedOperation[];
}

const SECTORS_MAX = 1_000;
const AGENTS_PER_HOST = 32_000;
const START_MS = 12_000;
const PAUSE_MS = 3_000;
const OPERATION_MS_MAX = 60_000;

export function runSimulation(options: MeshSimulationOptions): MeshSimulation {
  const { agentsPerCluster } = SHAPE;
  const clustersPerSector = Math.max(SHAPE.clustersPerSector, Math.ceil(options.agents / agentsPerCluster / SECTORS_MAX));
  const sectors = Math.max(2, Math.ceil(options.agents / agentsPerCluster / clustersPerSector));
  const shape = { sectors, clustersPerSector, agentsPerCluster };
  const agents = sectors * clustersPerSector * agentsPerCluster;
  const all: SimulatedOperation[] = [];
  const record = (operation: SimulatedOperation): boolean => {
    options.onProgress(all.push(operation));
    return all.length < options.warmUp + options.operations;
  };
  if (options.protocol) runProtocol(shape, Math.max(4, Math.ceil(agents / AGENTS_PER_HOST)), options, record);
  else runPlanner(shape, options.seed, record);
  return { agents, windowMs: WINDOW_MS, operations: all.slice(options.warmUp) };
}

/** Records an operation, and returns whether more are needed. */
type Recorder = (operation: SimulatedOperation) => boolean;

function runPlanner(shape: Shape, seed: string, record: Recorder): void {
  const rounds = new PlannerRounds(shape, seed);
  for (;;) {
    const { invited, hits, extra, ungatedHits } = rounds.round();
    if (!record({ invited, inWindow: hits, extra, onReceipt: ungatedHits })) return;
  }
}

function runProtocol(shape: Shape, hosts: number, { seed, warmUp, operations }: MeshSimulationOptions, record: Recorder): void {
  provideValidatorLibrary(schemaLibrary); // the simulated hosts validate their messages
  let needsMore = true;
  const { result } = runMesh({
    seed,
    shape,
    hosts,
    restorable: false,
    lasts: START_MS + (warmUp + operations) * (OPERATION_MS_MAX + PAUSE_MS),
    eventsMax: Number.MAX_SAFE_INTEGER,
    script(world) {
      const beginNextOperation = (): void => {
        const { weight, tokens } = world.truth;
        // `share: 999` chooses a target time at which 99.9 % of the agents can be ready. `weight` and `tokens` are the size of
        // this round's payload.
        world.begin({ strategy: 'pipelined', share: 999, window_ms: WINDOW_MS, weight, tokens }, (operationResult) => {
          // Count the hits, which are commits within the window, from the simulation's own records (`world.books`) and not from
          // what the mesh reported.
          const { hits } = world.hits(operationResult, WINDOW_MS);
          const { invited = 0, extra = 0 } = operationResult.phases[0] ?? {};
          world.books.clear();
          needsMore = record({ invited, inWindow: hits, extra, onReceipt: null });
          if (needsMore) world.after(PAUSE_MS, beginNextOperation);
          else world.finish();
        });
      };
      world.after(START_MS, beginNextOperation);
    },
  });
  const [violation] = result.violations;
  if (violation !== undefined) throw new InvariantError(`seed ${seed}: ${violation.checker}: ${violation.detail}`);
  if (needsMore) throw new InvariantError(`seed ${seed}: an operation reported no result`);
}
