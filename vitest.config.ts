import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { defineConfig } from 'vitest/config';

// For workers and for every process that a test starts; where Node itself keeps what `enableCompileCache` compiled.
process.env.NODE_COMPILE_CACHE ??= join(tmpdir(), 'node-compile-cache');

const LONG = [
  'test/chaos/**/*.test.ts',
  'test/real/**/*.test.ts', // whole runs and outside programs
  'test/pains/**/*.test.ts',
  'test/packed/**/*.test.ts',
  'apps/delegation/demonstration.test.ts', // a package with 184 tests, run for each change
  'test/bus/hosts.test.ts', // processes killed under load
  'test/fleet/growth.test.ts', // hosts that are opened and ended one after another
  'apps/incident/main.test.ts', // a service under load, repaired in real time
  'apps/trading/main.test.ts', // a trading day
  'test/flow/{killed,example}.test.ts', // the same, with flows
  'test/bus/crowd.test.ts', // some 260 handshakes
  'test/nats/bus.test.ts', // every promise of a bus over a real server
  'test/nats/storm.test.ts', // the same for half a minute
  'test/nats/{hosts,members}.test.ts', // processes and a server killed under load
  'test/interop/**/*.test.ts', // whole runs for somebody else
  'test/memory/verbs.test.ts', // some thirty commands, each a process
  'test/kill/**/*.test.ts', // whole runs, killed and resumed
  'test/mesh/halted.test.ts', // threads that are ended at their work
  'test/mesh/interrupted.test.ts', // the same
  'test/mesh/known.test.ts', // the same, and programs that take seconds for a text
  'test/mesh/cascade.test.ts', // agents wait for a real T in each phase; on virtual time: test/mesh/stories.test.ts
  'test/memory/cutting-world.test.ts', // days of a few hosts
  'test/checks/languages.test.ts', // toolchains of other languages
  'test/perf/responsive.test.ts', // four agents that print, and nobody else on the machine
  'test/report/{browser,console}.test.ts', // every element at every width
];
const ALONE = ['test/perf/printing.test.ts'];
/** In both: `npm test` runs a part of each, by SKEIN_SEEDS. */
const SEEDED = [
  'src/memory/convergence.test.ts',
  'test/flow/{canary,storm}.test.ts',
  'test/fleet/storm.test.ts',
  'test/inference/storm.test.ts',
  'test/simulation/work.test.ts',
  'test/simulation/spine/spine.test.ts',
  'test/store/kill.test.ts',
];

/** They start processes too: from a thread of vitest, which holds the code of all of them, each start takes several times as long. */
const MACHINE = ['src/runtime/embedded/**/*.test.ts'];

/**
 * unit: tests and properties beside the code. system: real processes and files, two at once, because half of their time is waiting.
 * Both have one module graph for each worker: a graph for each file was an eighth of the time. alone: what measures time, after all others.
 * chaos: long, by `npm run test:chaos`: real kills, the ten pains, the packed package in the repositories of others, many seeds.
 */
export default defineConfig({
  resolve: { conditions: ['skein-source'] },
  ssr: { resolve: { conditions: ['skein-source'] } },
  test: {
    setupFiles: ['./src/runtime/embedded/checking.ts', './test/set-up.ts'], // tests of contracts have no runtime of their own
    maxWorkers: 2,
    maxConcurrency: 2, // of tests that say that they are concurrent: each starts processes of its own
    expect: { poll: { timeout: 30_000 } }, // what is polled for has to come; how fast, the benches say
    reporters: ['default', './tools/closing-line.ts'],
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
          include: ['test/**/*.test.ts', 'apps/**/*.test.ts', ...MACHINE],
          exclude: ['test/fixtures/**', ...ALONE, ...LONG],
          testTimeout: 60_000,
        },
      },
      {
        extends: true,
        test: {
          name: 'alone',
          pool: 'forks',
          include: ALONE,
          maxWorkers: 1,
          sequence: { groupOrder: 1 },
          testTimeout: 60_000,
        },
      },
      {
        extends: true,
        test: {
          name: 'chaos',
          pool: 'forks',
          include: [...LONG, ...SEEDED],
          maxWorkers: 1,
          sequence: { groupOrder: 2 },
          testTimeout: 600_000,
        },
      },
    ],
  },
});
