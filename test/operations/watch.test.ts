// `skein watch` on task files, which needs no server.
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { documentOf, jsonLines } from '../features/fleet/running-fleets.ts';
import { type Project, scratchProject } from '../manual/examples.ts';

const AGENT = `case "$1" in *Answer*) ;; *Ask*) echo 'Which one?'; exit ;; esac
echo turn >> "$(echo "$1" | grep -o 'file-[a-z]*' | head -1).txt"`;
const SETTINGS = `checks: [{ command: sh -n agent.sh, kind: build }]
agents: { script: { command: 'sh agent.sh {prompt}', price: 0.25 }, priceless: { command: sh agent.sh } }\n`;
const SLOWLY = { timeout: 180_000, interval: 200 };

const repository = (tasks: string, watch = 'watch: { tickets: tasks.md, seconds: 0.2 }') =>
  scratchProject({
    git: true,
    files: { 'agent.sh': AGENT, 'tasks.md': tasks, 'skein.yaml': SETTINGS + watch },
  });
const show = async (project: Project, path: string) =>
  (await project.run(`git show ${path}`)).stdout;

test('turns the task lists of two repositories into branches, and reacts to edits of those lists and to replies', async ({
  annotate,
}) => {
  await annotate('six rounds of real runs');
  const rest =
    '- [ ] Change file-b (id: b, needs: a)\n- [ ] Change file-c (id: c, agent: nobody)\n';
  const shop = repository(`- [ ] Change file-a (id: a, checks: test -f file-a.txt)\n${rest}`);
  const blog = repository('- [ ] Спросить\n      Ask about file-q\n');
  shop.write({ '../log': '' });
  const running = shop.start(
    `SKEIN_NOTIFY='cat > ../told' exec skein watch . ${blog.directory} --agent script --max-cost-day 10 > ../log`,
  );
  const events = () => jsonLines(shop.read('../log').replace(/[^\n]*$/, ''));
  const statesOf = (id: RegExp) =>
    events().flatMap(({ ticket, state }) => (id.test(ticket ?? '') ? state : []));
  const latest = () => [/^a$/, /^b$/, /^c$/, /^task-/].map((id) => statesOf(id).at(-1));
  await expect.poll(latest, SLOWLY).toEqual(['in-review', 'blocked', 'failed', 'needs-input']);
  expect(JSON.parse(blog.read('../told')).message).toBe('Which one?');
  expect(events()[0].message).toContain('5 USD per day');
  expect(await show(shop, 'skein/ticket-a:file-a.txt')).toBe('turn\n');
  expect((await shop.run('git log -1 skein/ticket-a')).stdout).toContain('test -f file-a.txt');

  // A file that cannot be read stops nothing, and a task keeps its identity when another is put
  // before it.
  shop.write({ 'tasks.md': '' });
  await expect
    .poll(() => events().find(({ event }) => event === 'warning')?.message, SLOWLY)
    .toContain('tasks.md:1: the file is empty');
  shop.write({ 'tasks.md': `- [x] Change file-a (id: a)\n${rest}` });
  blog.write({ 'tasks.md': `- [x] Готово\n${blog.read('tasks.md')}` });
  const { ticket } = events().find(({ state }) => state === 'needs-input');
  expect((await blog.run(`skein reply 1 ticket-${ticket} -m Answer`)).code).toBe(0);
  await expect.poll(latest, SLOWLY).toEqual(['stopped', 'in-review', 'failed', 'in-review']);
  appendFileSync(join(blog.directory, 'tasks.md'), '      And once more\n');
  await expect
    .poll(() => show(blog, `skein/ticket-${ticket}:file-q.txt`), SLOWLY)
    .toBe('turn\nturn\n');
  expect(new Set(events().flatMap((one) => one.ticket ?? []))).toEqual(
    new Set(['a', 'b', 'c', ticket]),
  );
  expect((await running.stop()).code).toBe(0);
  expect((await shop.run('git status --short')).stdout).toBe(' M tasks.md\n');
});

test("a ticket's agent is told the design decisions of a finished ticket that it depends on, once that is merged", async ({
  annotate,
}) => {
  await annotate('three rounds of real runs');
  const list = (mark: string) =>
    `- [${mark}] Change file-a (id: a)\n- [${mark}] Change file-c (id: c)\n- [ ] Change file-b (id: b, needs: a, c)\n`;
  const script = `name=$(echo "$1" | grep -o 'Change file-[a-z]' | head -1 | cut -c8-); printf %s "$1" > "$name.txt"
echo '<decisions>[{"decision": "Keep '$name'"}]</decisions>'`;
  const settings = `${SETTINGS}watch: { tickets: tasks.md, seconds: 0.2 }`;
  const shop = scratchProject({
    git: true,
    files: { 'agent.sh': script, 'tasks.md': list(' '), 'skein.yaml': settings },
  });
  shop.write({ '../log': '' });
  const running = shop.start('exec skein watch --agent script > ../log');
  const events = () => jsonLines(shop.read('../log').replace(/[^\n]*$/, ''));
  const latest = () =>
    ['a', 'c', 'b'].map((id) => events().findLast(({ ticket }) => ticket === id)?.state);
  await expect.poll(latest, SLOWLY).toEqual(['in-review', 'in-review', 'blocked']);
  expect((await shop.run('git merge --ff-only skein/ticket-a')).code).toBe(0);
  shop.write({ 'tasks.md': list('x') });
  await expect.poll(latest, SLOWLY).toEqual(['stopped', 'stopped', 'in-review']);
  expect((await show(shop, 'skein/ticket-b:file-b.txt')).match(/decided .*/g)).toEqual([
    'decided "Keep file-a"',
  ]);
  expect((await running.stop()).code).toBe(0);
});

test("the agent of a plan's step gets the whole plan", async ({ annotate }) => {
  await annotate('a real run');
  const shop = repository(
    '## Step 1: Store (id: a)\n## Step 2: Redeem\n## Decisions\nUse cents.\n',
  );
  shop.write({ 'agent.sh': `cat "$(echo "$1" | grep -o '/.*whole-plan.txt')" > told.txt` });
  await shop.run('git -c user.name=Dev -c user.email=dev@example.invalid commit -qam Agent');
  const running = shop.start('exec skein watch --agent script > ../log');
  await expect.poll(() => show(shop, 'skein/ticket-a:told.txt'), SLOWLY).toContain('Use cents.');
  expect((await running.stop()).code).toBe(0);
});

test('a bad ticket is reported and holds up only its dependants, until it is corrected', async ({
  annotate,
}) => {
  await annotate('three rounds of real runs');
  const table = (status: string) => `Chave,Resumo,Status,Needs,Cor
a,Change file-a,${status},,azul
b,Change file-b,Aberto,a,
c,Change file-c,Aberto,,\n`;
  const shop = repository('', 'watch: { tickets: tasks.csv, seconds: 0.2 }');
  shop.write({ 'tasks.csv': table('Signoff'), '../log': '' });
  const running = shop.start(
    'exec skein watch --agent script --column Chave=id --column Resumo=title --read-status Aberto=open > ../log',
  );
  const events = () => jsonLines(shop.read('../log').replace(/[^\n]*$/, ''));
  const latest = () =>
    ['a', 'b', 'c'].map((id) => events().findLast(({ ticket }) => ticket === id)?.state);
  await expect.poll(latest, SLOWLY).toEqual(['unusable', 'blocked', 'in-review']);
  expect(events().find(({ ticket }) => ticket === 'a').detail).toContain(
    'tasks.csv:2: unknown status `Signoff`; write `To Do`',
  );
  shop.write({ 'tasks.csv': table('Aberto') });
  await expect.poll(latest, SLOWLY).toEqual(['in-review', 'blocked', 'in-review']);
  expect(events().filter(({ message }) => message.includes('fields not used: Cor'))).toHaveLength(
    1,
  );
  expect((await running.stop()).code).toBe(0);
});

test('at startup, skein watch logs the configured commands and budgets that changed since its previous start', async ({
  annotate,
}) => {
  await annotate('four starts');
  const shop = repository('- [x] Done\n');
  const start = async (flags = '') => {
    const running = shop.start(`exec skein watch --agent script ${flags}`);
    await running.waitFor(/settings come from/);
    const lines = jsonLines((await running.stop()).stdout).map(({ message }) => message);
    return lines.filter((line) => /(last|earlier) start/.test(line));
  };
  expect(await start()).toEqual([
    expect.stringMatching(/no earlier start.*sh agent.sh.*cost-day 20/),
  ]);
  const changed = shop
    .read('skein.yaml')
    .replace('sh agent.sh {', 'bash agent.sh {')
    .replace('sh -n', 'bash -n');
  shop.write({ 'skein.yaml': `${changed}\nlimits: { cost-day: 5000, each: { cost: 2 } }` });
  expect(await start()).toEqual([
    'changed since the last start: agents.script.command from "sh agent.sh {prompt}" to "bash agent.sh {prompt}"',
    'changed since the last start: checks from ["sh -n agent.sh"] to ["bash -n agent.sh"]',
    'changed since the last start: limits.cost-day from 20 to 5000',
    'changed since the last start: limits.each.cost from unset to 2',
  ]);
  expect(await start('--max-cost 7')).toEqual([
    'changed since the last start: limits.cost from 5 to 7',
  ]);
  shop.write({ '.skein/watch-start.json': '{' });
  expect(await start()).toEqual([expect.stringContaining('no earlier start')]);
});

test('a configuration that would fail every ticket is refused at startup', async ({ annotate }) => {
  await annotate('one process for each mistake');
  const file = 'watch: { tickets: tasks.md }';
  for (const [watch, command, exit, expected] of [
    ['', 'skein watch --agent script', 4, /neither "forge" nor "watch.tickets"/],
    [file, 'skein watch', 4, /only if you name it with --agent/],
    [file, 'skein watch --agent priceless', 2, /does not report its cost/],
    [file, 'skein watch . . --agent script', 2, /named twice/],
    [
      file,
      'SKEIN_FORGE_TOKEN_FILE=token skein watch --agent script',
      3,
      /cannot hide the directory/,
    ],
    ['watch: { tickets: none.md }', 'skein watch --agent script', 4, /no task file none.md/],
    [
      'watch: { tickets: tasks.md, merge: true }',
      'skein watch --agent script',
      4,
      /needs a "forge"/,
    ],
    ['forge: gitea', 'skein watch --agent script', 4, /names nobody/],
    ['forge: gitea\nwatch: { people: [a] }', 'skein watch --agent script', 4, /no remote "origin"/],
  ]) {
    expect((await documentOf(repository('- [ ] A task', watch), command, exit)).what).toMatch(
      expected,
    );
  }
});
