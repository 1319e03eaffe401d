/**
 * `skein simulate` as a process: one seed is one run whatever the engine does, and what it prints
 * is enough to see it again.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { stripTypeScriptTypes } from 'node:module';
import { dirname, join, relative, resolve } from 'node:path';
import { describe, expect, it } from 'vitest';
import { shrinkSeed, simulateSeed } from '../../../src/features/simulate/seeds.ts';
import { PLANTED } from '../../runtime/simulation/reference-fleet/planted.ts';
import { BIN } from '../../support/cli.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

interface Document {
  readonly hash: string;
  readonly failed: number;
  readonly options: {
    readonly hosts: number;
    readonly faults: object;
    readonly incidents: readonly object[];
  };
  readonly build: object;
  readonly what: string;
}

function simulate(
  args: readonly string[],
  node: readonly string[] = [],
): { status: number | null; document: Document } {
  const { status, stdout } = spawnSync(process.execPath, [...node, BIN, 'simulate', ...args], {
    encoding: 'utf8',
    timeout: 60_000,
  });
  return { status, document: JSON.parse(stdout) as Document };
}

describe('skein simulate', () => {
  const SMALL = ['--seed', '11', '--storm', '4000', '--hosts', '4', '--without', 'disk'];

  it("prints the build, the options and a hash of the simulated run, which does not depend on V8's hash seed", () => {
    const { status, document } = simulate(SMALL, ['--hash-seed=99', '--random-seed=7']);
    expect(status).toBe(0);
    expect(document.hash).toEqual(hashHere());
    expect(document).toMatchObject({
      failed: 0,
      options: { hosts: 4, faults: { flip: 0, torn: 0 } },
    });
    expect(document.build).toMatchObject({
      skein: expect.any(String) as unknown,
      code: expect.stringMatching(/^[0-9a-f]{12}$/) as unknown,
    });
  });

  it('produces an identical simulated run for a seed without the JIT compiler', () => {
    const program = withoutTypes(
      [
        'src/runtime/simulation/index.ts',
        'src/runtime/embedded/schema-library.ts',
        'src/runtime/embedded/validator.ts',
      ],
      ([entry, checking]) => [
        `import '${checking}';`,
        `import { referenceFleet } from '${entry}';`,
        `console.log(referenceFleet.runFleet(referenceFleet.drawFleet({ seed: '11', storm: 4000, hosts: 4, without: ['disk'] })).hash);`,
      ],
    );
    expect(
      execFileSync(process.execPath, ['--jitless', program], { encoding: 'utf8' }).trim(),
    ).toBe(hashHere());
  });

  it('rejects unknown arguments before running', () => {
    const refused = simulate(['--without', 'weather']);
    expect(refused.status).toBe(2);
    expect(refused.document.what).toEqual(expect.stringContaining('invalid --without "weather"'));
    const beyond = simulate(['--seed', '1', '--only', '99']);
    expect(beyond.status).toBe(2);
    expect(beyond.document.what).toMatch(/--only 99 is out of range: seed 1 has \d+ incidents/);
  });

  it('lists only the incidents that --only selects', () => {
    const { incidents } = simulate(['--seed', '2', '--storm', '4000', '--only', '0,2']).document
      .options;
    expect(incidents).toMatchObject([{ index: 0 }, { index: 2 }]);
  });
});

describe('a seed that fails', () => {
  it.each(['a timer of an old incarnation reaches the new one'])(
    'is shrunk to a smaller case with the same failure: %s',
    { timeout: 60_000 },
    (bug) => {
      const planted = PLANTED.find((each) => each.bug === bug)!;
      for (let n = -1; n < 1000; n++) {
        const seed = n < 0 ? planted.near : n;
        const request = { seed: String(seed) };
        const { options, result } = simulateSeed(request, false, planted.plant());
        if (result.violations[0]?.checker !== planted.caughtBy) continue;
        const shrunk = shrinkSeed(request, result, () => planted.plant());
        expect(shrunk.result.violations[0]?.checker).toBe(planted.caughtBy);
        // The request shrinks. Its run may have a few more events, because the faults that are left
        // out also stopped work.
        expect(shrunk.options.without.length).toBeGreaterThan(options.without.length);
        expect(shrunk.options.storm).toBeLessThanOrEqual(options.storm);
        expect(shrunk.options.agents).toBeLessThanOrEqual(options.agents);
        expect(shrunk.command).toMatch(new RegExp(`^skein simulate --seed ${request.seed} `));
        return;
      }
      expect.fail('no seed failed');
    },
  );
});

function hashHere(): string {
  return simulateSeed({ seed: '11', storm: 4000, hosts: 4, without: ['disk'] }).result.hash;
}

/**
 * The modules and all they import as JavaScript: stripping types needs WebAssembly, which an engine
 * without compiler has not.
 */
function withoutTypes(
  entries: readonly string[],
  lines: (entries: readonly string[]) => readonly string[],
): string {
  const root = resolve(import.meta.dirname, '../../..');
  const out = temporaryDirectory('jitless');
  symlinkSync(join(root, 'node_modules'), join(out, 'node_modules'));
  const name = (path: string): string => join(out, relative(root, path).replace(/\.ts$/, '.mjs'));
  const done = new Set<string>();
  const visit = (path: string): void => {
    if (done.has(path)) return;
    done.add(path);
    const code = stripTypeScriptTypes(readFileSync(path, 'utf8'));
    mkdirSync(dirname(name(path)), { recursive: true });
    writeFileSync(name(path), code.replaceAll(/(from '\.[^']*)\.ts'/g, "$1.mjs'"));
    for (const [, specifier] of code.matchAll(/from '(\.[^']*)'/g)) {
      visit(resolve(dirname(path), specifier!));
    }
  };
  for (const entry of entries) visit(join(root, entry));
  const path = join(out, 'main.mjs');
  writeFileSync(path, lines(entries.map((entry) => name(join(root, entry)))).join('\n'));
  return path;
}
