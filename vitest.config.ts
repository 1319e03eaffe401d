import { statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { SOAK } from './test/seeds.ts';
import { readDurations } from './tools/test/durations.ts';
import { ISOLATED, LONG, MACHINE, MEDIUM, SEEDED, SLOW } from './tools/test/tiers.ts';

// Workers and every process that a test starts share Node's default compile cache.
process.env.NODE_COMPILE_CACHE ??= join(tmpdir(), 'node-compile-cache');
// A developer's own endpoint must not receive the tests' memories.
for (const name of Object.keys(process.env)) {
  if (/^SKEIN_(?:EMBEDDINGS_|RERANKER)/.test(name)) delete process.env[name];
}

const globalSetup = './test/support/build.ts';
const PROJECT_ORDER = ['chaos', 'isolated', 'slow', 'medium', 'system', 'unit'];
const UNRECORDED = 1e6; // seconds

/**
 * A long file that started last would leave the other workers idle. A project's files stay
 * together, so that they share workers.
 */
class LongestFirst extends BaseSequencer {
  override sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const durations = readDurations();
    const rank = ({ project }: TestSpecification): number => PROJECT_ORDER.indexOf(project.name);
    // A file without a record may be long. Among such files, the size is the best guess.
    const seconds = ({ moduleId }: TestSpecification): number =>
      durations[relative(process.cwd(), moduleId)]?.wall ?? UNRECORDED + statSync(moduleId).size;
    return Promise.resolve(files.toSorted((a, b) => rank(a) - rank(b) || seconds(b) - seconds(a)));
  }
}

export default defineConfig({
  test: {
    // Node loads the sources itself, from its compile cache: no transform, and calls between
    // modules are not indirect.
    experimental: { viteModuleRunner: false, nodeLoader: false },
    execArgv: ['--conditions=skein-source'],
    // Tests of contracts have no runtime of their own.
    setupFiles: ['./src/runtime/embedded/schema-library.ts', './test/set-up.ts'],
    globalSetup: './test/support/shared-servers.ts',
    maxWorkers: 2, // tools/test.ts gives the longer tiers more, because their tests often wait
    maxConcurrency: 2, // within a file: each concurrent test starts processes of its own
    sequence: { sequencer: LongestFirst },
    expect: { poll: { timeout: 30_000 } }, // generous, because speed belongs in benchmarks
    reporters: ['default', './tools/test/recorder.ts', './tools/test/closing-line.ts'],
    // Without `isolate` the files of a worker share one module graph: a graph for each file was an
    // eighth of the time.
    projects: [
      {
        extends: true,
        test: {
          name: 'unit',
          pool: 'threads',
          isolate: false,
          include: ['src/**/*.test.ts'],
          exclude: [...MACHINE, ...MEDIUM, ...SLOW],
          testTimeout: 30_000,
        },
      },
      {
        extends: true,
        test: {
          name: 'system',
          globalSetup,
          pool: 'forks',
          isolate: false,
          include: ['test/**/*.test.ts', 'examples/**/*.test.ts', ...MACHINE],
          exclude: ['test/fixtures/**', ...MEDIUM, ...SLOW, ...LONG, ...ISOLATED],
          testTimeout: 60_000,
        },
      },
      {
        extends: true,
        test: {
          name: 'medium',
          globalSetup,
          pool: 'forks',
          isolate: false,
          include: [...MEDIUM],
          testTimeout: 60_000,
        },
      },
      {
        extends: true,
        test: {
          name: 'slow',
          globalSetup,
          pool: 'forks',
          isolate: false,
          include: [...SLOW],
          testTimeout: 120_000,
          hookTimeout: 120_000,
        },
      },
      {
        extends: true,
        test: {
          name: 'chaos',
          globalSetup,
          pool: 'forks',
          isolate: false,
          include: [...LONG, ...(SOAK ? SEEDED : [])],
          testTimeout: 600_000,
          hookTimeout: 120_000,
        },
      },
      {
        extends: true,
        test: {
          name: 'isolated',
          globalSetup,
          pool: 'forks',
          include: [...ISOLATED],
          testTimeout: 600_000,
          hookTimeout: 120_000,
        },
      },
    ],
  },
});
