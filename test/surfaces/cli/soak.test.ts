import { once } from 'node:events';
import { createServer } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { runSoak } from '../../../src/surfaces/cli/fleet/soak/run.ts';
import { judgeSoakRun } from '../../../src/surfaces/cli/fleet/soak/verdict.ts';
import { documentOf, newHome } from '../../features/fleet/running-fleets.ts';
import { scratchProject } from '../../manual/examples.ts';

function projectWith(top, handler, options = '') {
  const text = `import fs from 'node:fs';
    import { agent, defineContract, fleet, Type } from 'skein';
    ${top}
    const Job = defineContract('job', Type.Object({ id: Type.String() }));
    export default fleet({ name: 'shop', agents: [agent('work', { inputs: [Job] }, ${handler})], ${options} });`;
  return scratchProject({
    files: { 'fleet.ts': text, 'jobs.jsonl': '{"data":{"id":"job-{n}"}}\n' },
  });
}

it('finds a planted leak of memory and of files', { timeout: 300_000 }, async () => {
  const handler = `({ id }) => void kept.set(id, [Buffer.alloc(200_000), fs.openSync('fleet.ts')])`;
  const { directory: cwd, env } = projectWith('const kept = new Map();', handler);
  const target = { file: 'fleet.ts', input: `${cwd}/jobs.jsonl`, home: newHome(), cwd, env };
  const { value: run } = await runSoak({ ...target, seconds: 2, rate: 60, kills: 0 });
  expect(run.inputs).toMatchObject({ sent: 120, completed: 120, lost: 0, doubled: 0 });
  const { verdict, findings } = judgeSoakRun(run, { seconds: 0, inputs: 0 });
  expect(verdict).toBe('failed');
  expect(findings.map(({ kind }) => kind)).toEqual(expect.arrayContaining(['memory', 'handles']));
});

it('finds a planted loss: state that a restart deletes', { timeout: 300_000 }, async () => {
  const wipe = `fs.rmSync(process.env.SKEIN_HOME + '/hosts', { recursive: true, force: true });`;
  const project = projectWith(
    wipe,
    `({ id }, ctx) => (id === 'job-1' ? ctx.waitForSignal('never') : null)`,
  );
  const { findings, home } = await documentOf(
    project,
    'skein soak --minutes 0.03 --rate 30 --kills 1 --input jobs.jsonl',
    1,
  );
  expect(findings).toContainEqual({
    kind: 'lost',
    detail: expect.stringContaining('the fleet no longer knows'),
  });
  expect(findings.map(({ kind }) => kind)).toContain('doubled');
  expect(home).toContain('skein-soak-');
});

it("leaves the brokers of the fleet's topics alone", { timeout: 300_000 }, async () => {
  let connections = 0;
  const broker = createServer((socket) => ((connections += 1), socket.destroy())).listen(
    0,
    '127.0.0.1',
  );
  onTestFinished(() => void broker.close());
  await once(broker, 'listening');
  const source = `{ contract: Job, nats: 'nats://127.0.0.1:${broker.address().port}', subject: 'jobs' }`;
  const { directory: cwd, env } = projectWith('', '() => {}', `sources: [${source}]`);
  const target = { file: 'fleet.ts', input: `${cwd}/jobs.jsonl`, home: newHome(), cwd, env };
  const { value: run } = await runSoak({ ...target, seconds: 1, rate: 10, kills: 0 });
  expect(run.inputs.completed).toBe(10);
  expect(connections).toBe(0);
});

it(
  'reports a process that ends by itself, and refuses invalid options',
  { timeout: 300_000 },
  async () => {
    const project = projectWith('', '() => process.exit(7)');
    const { findings } = await documentOf(project, 'skein soak --minutes 0.01', 1);
    expect(findings).toEqual([{ kind: 'crash', detail: "the fleet's process exited with code 7" }]);
    expect((await documentOf(project, 'skein soak --kills 1.5', 2)).what).toContain(
      'invalid --kills "1.5": expected an integer',
    );
  },
);
