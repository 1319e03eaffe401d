import { spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { beforeEach, describe, expect, it } from 'vitest';
import { median, quantile } from '../../tools/bench/figures.ts';
import { checkMeasurements, missesTarget } from '../../tools/bench/measurement.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const tool = fileURLToPath(new URL('../../tools/bench.ts', import.meta.url));
const row = {
  name: 'Latency',
  unit: 'ms',
  samples: [2, 9, 3],
  baseline: { name: 'plain', samples: [12] },
  target: { ratio: 0.5 },
};

it('takes percentiles by nearest rank, so that p99 of few samples is the worst', () => {
  const upTo = (count) => Array.from({ length: count }, (_, i) => count - i);
  expect(quantile(upTo(30), 0.99)).toBe(30);
  expect(quantile(upTo(100), 0.99)).toBe(99);
  expect(quantile(upTo(100), 0.07)).toBe(7);
  expect(quantile(upTo(5), 0)).toBe(1);
  expect(median([10, 1, 2])).toBe(2);
  expect(median([1, 10])).toBe(5.5);
});

it('judges a target by the median and never by the best round', () => {
  expect(missesTarget(row)).toBe(false);
  expect(missesTarget({ ...row, samples: [1, 7, 8] })).toBe(true);
  expect(missesTarget({ ...row, better: 'higher', samples: [100, 5, 5] })).toBe(true);
  expect(missesTarget({ ...row, samples: [0], baseline: { name: 'plain', samples: [0] } })).toBe(
    true,
  );
  expect(missesTarget({ ...row, target: { value: 2 } })).toBe(true);
});

describe('npm run bench', () => {
  let project = '';
  beforeEach(() => {
    project = temporaryDirectory('bench');
    mkdirSync(join(project, 'bench'));
  });
  const bench = (name: string, body: string): void =>
    writeFileSync(join(project, `bench/${name}.bench.ts`), body);
  const run = (...names: string[]): { code: number | null; out: string } => {
    const result = spawnSync(process.execPath, [tool, ...names], {
      cwd: project,
      encoding: 'utf8',
    });
    return { code: result.status, out: result.stdout + result.stderr };
  };

  it('prints the results with their targets, and records only the results on request', () => {
    bench(
      'geese',
      `console.log('its own output');\nexport default () => [${JSON.stringify(row)}];`,
    );
    const page = join(project, 'docs/performance.md');
    mkdirSync(join(project, 'docs'));
    writeFileSync(page, 'before\n<!-- bench: geese -->\nstale\n<!-- end -->\nafter\n');
    const line = '| Latency | 3 ms | 9 ms | plain: 12 ms | 0.25× | ≤ 0.5×, met |';
    expect(run('geese')).toEqual({ code: 0, out: expect.stringContaining(line) });
    expect(readFileSync(page, 'utf8')).toContain('stale');
    expect(run('--record', 'geese')).toEqual({ code: 0, out: expect.stringContaining(line) });
    const recorded = readFileSync(page, 'utf8');
    expect(recorded).toContain('| Latency | 3 ms | 9 ms | plain: 12 ms | 0.25× |\n');
    expect(recorded).not.toContain('Target');
    expect(recorded).toMatch(
      /^before\n<!-- bench: geese -->\n\n\|[^]*Node [\d.]+\n\n<!-- end -->\nafter\n$/,
    );
  });

  describe('with a headline section in the manual', () => {
    const headline = '<!-- bench: geese /^Lat/ -->\nstale\n<!-- end -->\n';
    const remainder = '<!-- bench: geese -->\nstale\n<!-- end -->\n';
    const read = (path) => readFileSync(join(project, path), 'utf8');
    const record = (names, benchPage) => {
      const rows = names.map((name) => ({ ...row, name }));
      bench('geese', `export default () => ${JSON.stringify(rows)};`);
      mkdirSync(join(project, 'docs'));
      mkdirSync(join(project, 'bench/docs'));
      writeFileSync(join(project, 'docs/performance.md'), headline);
      writeFileSync(join(project, 'bench/docs/birds.md'), benchPage);
      return run('--record', 'geese');
    };

    it('records each row once, and the command on both pages', () => {
      expect(record(['Latency', 'Pause'], remainder).code).toBe(0);
      const contents = (path) => read(path).match(/^<!-- bench.*|Latency|Pause|stale|npm run/gm);
      expect(contents('docs/performance.md')).toEqual([
        '<!-- bench: geese /^Lat/ -->',
        'Latency',
        'npm run',
      ]);
      expect(contents('bench/docs/birds.md')).toEqual([
        '<!-- bench: geese -->',
        'Pause',
        'npm run',
      ]);
    });

    it('writes nothing if a row has no section', () => {
      const { code, out } = record(['Latency', 'Pause'], '');
      expect(code).toBe(1);
      expect(out).toContain('no page has a section for all rows of geese');
      expect(read('docs/performance.md')).toBe(headline);
    });

    it('writes nothing if a section gets no row', () => {
      const { code, out } = record(['Pause'], remainder);
      expect(code).toBe(1);
      expect(out).toContain('geese has no row for "<!-- bench: geese /^Lat/ -->"');
      expect(read('bench/docs/birds.md')).toBe(remainder);
    });
  });

  it('fails when a target is missed or a bench breaks, and still runs the others', () => {
    bench('a-broken', "export default () => { throw new Error('no wind'); };");
    bench('b-missed', `export default async () => [${JSON.stringify({ ...row, samples: [7] })}];`);
    const { code, out } = run();
    expect(code).toBe(1);
    expect(out).toContain('no wind');
    expect(out).toContain('a-broken: failed');
    expect(out).toContain('**missed**');
  });

  it('lists the available benchmarks when given an unknown name', () => {
    bench('geese', '');
    expect(run('ducks')).toMatchObject({
      code: 2,
      out: 'unknown benchmark ducks; choose from geese\n',
    });
  });

  it('refuses to record a row that could not be compared later', () => {
    expect(() => checkMeasurements('geese', [])).toThrow('at least one');
    expect(() => checkMeasurements('geese', [{ ...row, samples: [Number.NaN] }])).toThrow(
      'only finite numbers',
    );
    expect(() => checkMeasurements('geese', [{ ...row, baseline: undefined }])).toThrow(
      'no baseline',
    );
  });
});
