import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { withGoalModules } from '../../../../src/features/runs/goals/engine/goal-modules.ts';
import { relocated } from '../../../../src/migrations/features/runs/goals/engine/program-paths.ts';
import { pack } from '../../../../src/features/runs/goals/index.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { fleetOf, repository, request, shell } from '../repositories.ts';

const goal = (name: string, plan = '() => ({})', more = ''): string =>
  `{ name: '${name}', description: 'd', ${more} plan: ${plan} }`;
const planning = (plan: string): string => `export default ${goal('g', plan)}`;

function directoryWith(files: Record<string, string>): string {
  const directory = temporaryDirectory('goal-modules');
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), text);
  }
  return directory;
}

function load(goals: string[], files: Record<string, string>, timeoutMs = 60_000) {
  const cwd = directoryWith(files);
  return withGoalModules(request(cwd, { goals, packs: [pack] }), {
    cwd,
    repository: cwd,
    timeoutMs,
  });
}

const textOf = (outcome: {
  ok: boolean;
  problem?: { what: string; details: readonly string[] };
}): string =>
  outcome.ok ? 'accepted' : [outcome.problem!.what, ...outcome.problem!.details].join(' / ');

describe('--goal with a module', () => {
  const two = `export const pack = { name: 'p', goals: [${goal('a')}, ${goal('b')}] }`;

  it.each([
    [
      ['./g.mjs', 'types packages/x.js'],
      { 'g.mjs': `export default ${goal('a')}` },
      ['a', 'types packages/x.js'],
    ],
    [['my/g.mjs x.js y'], { 'my/g.mjs': `export default { goals: [${goal('a')}] }` }, ['a x.js y']],
    [['./my goals/g.mjs#b x', './my goals/g.mjs#a'], { 'my goals/g.mjs': two }, ['b x', 'a']],
    [
      ['./g.mjs'],
      {
        'g.mjs': `export default { goals: [${goal('a')}, ${goal('b', undefined, 'runByDefault: true,')}] }`,
      },
      ['b'],
    ],
    [['./g.cjs'], { 'g.cjs': `module.exports = ${goal('a')}` }, ['a']],
  ])('loads the goals for the arguments %j', async (goals, files, selected) => {
    expect(await load(goals, files)).toMatchObject({ ok: true, value: { goals: selected } });
  });

  it.each([
    ['./none.ts', '', 'goal module ./none.ts does not exist'],
    ['none.ts', '', 'goal module none.ts does not exist'],
    ['.', '', 'goal module . is not a .ts, .js or .mjs file'],
    ['./g.mjs', 'throw new Error("boom")', 'cannot load the goal module ./g.mjs / boom'],
    ['./g.mjs', 'export const other = 1', 'neither a default export nor an export named "pack"'],
    [
      './g.mjs',
      'export default 7',
      'a goal must be an object with name, description and plan, not 7',
    ],
    ['./g.mjs', 'export const pack = { goals: [] }', '"goals" must be a non-empty array'],
    ['./g.mjs', `export default ${goal('two words')}`, "a goal's name must be"],
    ['./g.mjs', "export default { name: 'a', plan() {} }", 'goal a: description must be a string'],
    ['./g.mjs', `export default ${goal('a', '[]')}`, 'goal a: plan must be a function, not []'],
    [
      './g.mjs',
      `export default { goals: [${goal('a')}, ${goal('a')}] }`,
      'two of its goals are named a',
    ],
    [
      './g.mjs',
      `export default ${goal('types')}`,
      'goal types in ./g.mjs has the same name as a built-in goal',
    ],
    ['./g.mjs', two, './g.mjs has 2 goals and none runs by default / --goal ./g.mjs#a'],
    ['./g.mjs#c', two, './g.mjs has no goal "c"'],
  ])('rejects %s containing %j', async (name, source, message) => {
    expect(textOf(await load([name], { 'g.mjs': source }))).toContain(message);
  });

  it('rejects two modules with the same goal name', async () => {
    const files = { 'a.mjs': planning('() => ({})'), 'b.mjs': planning('() => ({})') };
    expect(textOf(await load(['./a.mjs', './b.mjs'], files))).toBe(
      'goal g in ./b.mjs has the same name as a goal in ./a.mjs',
    );
  });

  it('reports an import that never finishes', async () => {
    const loaded = await load(['./g.mjs'], { 'g.mjs': 'await new Promise(() => {})' }, 10);
    expect(textOf(loaded)).toContain('the import did not finish within 0.01 s');
  });
});

describe('the plan of a goal', () => {
  let top: string;
  beforeAll(() => void (top = repository('goal-plans', { 'a.txt': 'a\n' })));

  async function prepare(plan: string) {
    const loaded = await load(['./g.mjs x'], { 'g.mjs': planning(plan) });
    if (!loaded.ok) throw new Error(loaded.problem.what);
    return (await fleetOf(top)).prepare({
      ...loaded.value,
      cwd: top,
      checks: [],
      sandbox: false,
      agents: [shell('mine', 'true')],
    });
  }

  it('gets a default for every field that it leaves out', async () => {
    const prepared = await prepare(
      "() => ({ probes: [{ argv: ['p'] }], agents: [{ name: 'a', argv: ['a'] }], checks: [{ command: 'c' }] })",
    );
    expect(prepared.ok && prepared.value.spec).toMatchObject({
      probes: [{ name: 'g', goal: 'g', says: 'd', argument: 'x', keeps: false }],
      agents: [{ name: 'mine' }, { name: 'a', only: 'g', network: false }],
      checks: [{ name: 'c', source: 'goal g' }],
    });
  });

  it.each([
    ['() => { throw new Error("boom") }', 'boom'],
    ['() => {}', 'plan() must return an object such as { probes, agents }, not undefined'],
    ['() => ({ probe: [] })', 'plan() returned the unknown field "probe"'],
    ['() => ({ probes: {} })', 'probes must be an array, not {}'],
    ['() => ({ probes: [{}] })', 'probes[0] must have required properties argv'],
    ["() => ({ probes: [{ argv: ['a', 1] }] })", 'probes[0].argv.1 must be string'],
    ["() => ({ probes: [{ argv: ['a'], timeout: 0.5 }] })", 'probes[0].timeout must be integer'],
    [
      "() => ({ agents: [{ name: 'a', argv: ['a'], net: true }] })",
      'agents[0] has the unknown field "net"',
    ],
    ['() => ({ notes: [1] })', 'notes[0] must be a string, not 1'],
    [
      "() => ({ probes: [{ argv: ['a'] }, { argv: ['b'] }] })",
      'the run already has a different probe named "g"',
    ],
    [
      "() => ({ agents: [{ name: 'mine', argv: ['a'] }] })",
      'the run already has a different agent named "mine"',
    ],
  ])("is rejected if the goal's plan function is %s", async (plan, message) => {
    expect(textOf(await prepare(plan))).toContain(`cannot plan goal g: ${message}`);
  });
});

describe("a goal program's path that an earlier release stored", () => {
  it.each(['apps/delegation', 'features/run/goals'])(
    'is replaced if it is in %s, and its arguments are kept',
    (folder) => {
      const argv = relocated(['/old/node', `/old/dist/${folder}/types/probe.js`, '--mode', 'own']);
      expect(argv.slice(-3)).toEqual([
        expect.stringMatching(/features\/runs\/goals\/types\/probe\.ts$/),
        '--mode',
        'own',
      ]);
    },
  );

  it("is kept where the file exists, or is not one of Skein's programs", () => {
    const own = join(
      directoryWith({ 'apps/delegation/lint/probe.ts': '' }),
      'apps/delegation/lint/probe.ts',
    );
    for (const path of [own, '/old/apps/delegation/lint/other.ts']) {
      expect(relocated(['node', path])).toEqual(['node', path]);
    }
  });
});
