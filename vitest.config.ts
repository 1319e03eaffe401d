import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { SOAK } from './test/seeds.ts';

// For workers and for every process that a test starts; where Node itself keeps what `enableCompileCache` compiled.
process.env.NODE_COMPILE_CACHE ??= join(tmpdir(), 'node-compile-cache');
// A developer's own endpoint must not receive the tests' memories.
for (const name of Object.keys(process.env)) if (/^SKEIN_(?:EMBEDDINGS_|RERANKER)/.test(name)) delete process.env[name];

/** Not in a plain `npm test`: mostly whole runs, many processes or real waits. CI runs them, and so does `npm test -- <path>`. */
const SLOW = [
  'examples/{ai-sdk,support-desk}/fleet.test.ts',
  'examples/quorum-vote/main.test.ts',
  'test/public-api/{entry-points,full-disk,hostile-values}.test.ts',
  'test/features/fleet/{addressing,calls,client,failure-model,real-failures,flags,gather,memory,schedules,external/*,partition/partitions}.test.ts',
  'test/features/flow/{approvals,calls,compensations,data,lost-waits,parallel-steps,recovery,retention,steps,storm-handlers,worker-pools}.test.ts',
  'test/runtime/store/prune.test.ts',
  'test/features/shards/{halts,requests}.test.ts',
  'test/surfaces/cli/{home,mesh-module,soak,up}.test.ts',
  'test/manual/*.test.ts',
  'test/features/llm/*.test.ts',
  'test/{features/fleet,surfaces/cli}/project/*.test.ts',
  'examples/memory/main.test.ts',
  'src/features/run/goals/health/health.test.ts',
  'src/features/run/goals/lint/lint.test.ts',
  'src/features/run/goals/mutants/mutants.test.ts',
  'src/features/run/goals/types/truth.test.ts',
  'test/operations/backup/backup.test.ts',
  'test/operations/coding/*.test.ts',
  'test/operations/ledger/{logs,postmortem}.test.ts',
  'test/features/memory/consensus/{group,simulation}.test.ts',
  'test/features/memory/{aged,configurations,forget,separation,instances,model,places,processes,recall-store,runs,scale,secrecy,semantic,sync,uncommitted-learns,vectors}.test.ts',
  'test/features/fleet/mesh/{act,cascade,handlers,join}.test.ts',
  'test/features/mesh/{awaited-calls,isolation,live,module,sentences-live,two-phase}.test.ts',
  'test/features/forges/{github,linear}.test.ts',
  'test/features/models/run.test.ts',
  'test/features/run/{catalogue,claims,conversations,directory,draft,elsewhere,estimated-cost,land-hooks,merges,pull-requests,reputation,review,screening,verdict}.test.ts',
  'test/features/run/checks/{activities,changes,dependencies,private-copies}.test.ts',
  'test/features/run/goals/goals.test.ts',
  'test/features/run/routing/{added-tasks,machines}.test.ts',
  'test/features/shards/shards.test.ts',
  'test/features/simulate/command.test.ts',
  'test/features/run/context/{memory,run}.test.ts',
  'test/core/governance/{alerts,contracts,run}.test.ts',
  'test/platform/halt/fleet.test.ts',
  'test/runtime/bus/{members,moves,refused,socket-bus}.test.ts',
  'test/features/run/model-agent/run.test.ts',
  'test/features/run/repository/{commit-rules,filters,landing,open,take,trees,workspace}.test.ts',
  'test/runtime/store/kill.test.ts',
  'test/runtime/warden/{host-death,logins,probe,sandbox,sandbox-runtime}.test.ts',
  'test/surfaces/cli/{bad-input,signals}.test.ts',
  'test/tools/test-runner.test.ts',
];

/** Only in `npm run test:chaos` and CI, each file in a process of its own: outside programs, killed processes, live meshes. */
const LONG = [
  'test/features/fleet/tracing/*.test.ts',
  'examples/delegation/demonstration.test.ts',
  'examples/incident/main.test.ts',
  'examples/{trading,watch}/main.test.ts',
  'test/operations/watch{,-linear}.test.ts',
  'test/features/flow/{example,killed}.test.ts',
  'test/features/memory/{cutting-world,verbs}.test.ts',
  'test/features/mesh/{cascade,halted,interrupted,known}.test.ts',
  'test/features/run/checks/{languages,verification}.test.ts',
  'test/features/run/kill/{crash,elsewhere,kill}.test.ts',
  'test/features/run/pains/pains.test.ts',
  'test/features/run/perf/responsive.test.ts',
  'test/features/shards/growth.test.ts',
  'test/platform/halt/levels.test.ts',
  'test/runtime/bus/{crowd,hosts}.test.ts',
  'test/runtime/nats/{bus,deployments,halt,hosts,leases,members,register,storm}.test.ts',
  'test/{runtime/postgres,cluster}/**/*.test.ts',
  'test/surfaces/http/runs.test.ts',
  'test/surfaces/a2a/{a2a-work,a2a}.test.ts',
  'test/surfaces/console/*.test.ts',
  'test/surfaces/http/inbox.test.ts',
  'test/surfaces/http/{fleets,fleets-cluster}.test.ts',
  'test/surfaces/mcp/mcp.test.ts',
  'test/surfaces/{mcp/mcp,a2a/a2a}-fleet.test.ts',
  'test/surfaces/http/records.test.ts',
  'test/surfaces/http/{client,cluster,generated-client,masking,messages,progress}.test.ts',
  'test/surfaces/report/browser.test.ts',
  'test/surfaces/http/{guard,oidc}.test.ts',
  'test/{chaos,packed,real}/**/*.test.ts',
];

/** `npm test` runs a few seeds of each; the full `npm run test:chaos` runs them again with many. */
const SEEDED = [
  'test/features/fleet/{addressing,failure-model,testing}.test.ts',
  'test/core/host/cold-records.test.ts',
  'src/features/memory/core/convergence.test.ts',
  'test/features/flow/{canary,storm,storm-handlers}.test.ts',
  'test/features/memory/{consensus/simulation,model}.test.ts',
  'test/features/mesh/{members/simulation,sentences}.test.ts',
  'test/features/models/storm.test.ts',
  'test/features/run/routing/properties.test.ts',
  'test/features/run/simulation/work.test.ts',
  'test/features/shards/storm.test.ts',
  'test/core/governance/cedar.test.ts',
  'test/core/host/moves.test.ts',
  'test/core/protocol/{hostile-frames,verdicts}.test.ts',
  'test/runtime/simulation/spine/spine.test.ts',
];

/** They start processes too: from a thread of vitest, which holds the code of all of them, each start takes several times as long. */
const MACHINE = ['src/runtime/embedded/**/*.test.ts', 'src/{features,operations}/*/{io,goals,adapters}/**/*.test.ts'];

/** A clean checkout has no recorded durations, and one of these started last would leave the other workers idle. */
const LONGEST = /\/(?:test\/(?:packed|real)\/|test\/chaos\/(?:backup|halt)\.|examples\/delegation\/demonstration\.)/;

class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = ({ moduleId }: TestSpecification): number => (LONGEST.test(moduleId) ? 0 : 1);
    // oxlint-disable-next-line unicorn/no-array-sort -- the sequencer's method, not an array's
    return (await super.sort(files)).toSorted((a, b) => rank(a) - rank(b));
  }
}

export default defineConfig({
  test: {
    // Node loads the sources itself, from its compile cache: no transform, and calls between modules are not indirect.
    experimental: { viteModuleRunner: false, nodeLoader: false },
    execArgv: ['--conditions=skein-source'],
    setupFiles: ['./src/runtime/embedded/checking.ts', './test/set-up.ts'], // tests of contracts have no runtime of their own
    maxWorkers: 2, // `npm run test:chaos -- short` has one more, because its tests often wait
    maxConcurrency: 2, // of tests that say that they are concurrent: each starts processes of its own
    sequence: { sequencer: LongestFirst },
    expect: { poll: { timeout: 30_000 } }, // what is polled for has to come; how fast, the benches say
    reporters: ['default', './tools/closing-line.ts'],
    // Without `isolate` the files of a worker share one module graph: a graph for each file was an eighth of the time.
    projects: [
      {
        extends: true,
        test: {
          name: 'unit',
          pool: 'threads',
          isolate: false,
          include: ['src/**/*.test.ts'],
          exclude: MACHINE,
          testTimeout: 30_000,
        },
      },
      {
        extends: true,
        test: {
          name: 'system',
          pool: 'forks',
          isolate: false,
          include: ['test/**/*.test.ts', 'examples/**/*.test.ts', ...MACHINE],
          exclude: ['test/fixtures/**', ...SLOW, ...LONG],
          testTimeout: 60_000,
        },
      },
      {
        extends: true,
        test: { name: 'slow', pool: 'forks', isolate: false, include: SLOW, testTimeout: 120_000, hookTimeout: 120_000 },
      },
      {
        extends: true,
        test: {
          name: 'chaos',
          pool: 'forks',
          include: SOAK ? [...LONG, ...SEEDED] : LONG,
          testTimeout: 600_000,
          hookTimeout: 120_000,
        },
      },
    ],
  },
});
