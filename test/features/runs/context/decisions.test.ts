/** Decision records, through `skein run` with a real repository and scripted agents. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import {
  findInBase,
  readReadyDecisions,
} from '../../../../src/features/runs/history/earlier-work/decisions.ts';
import { ledgerDiscrepancies } from '../../../../src/features/runs/history/verify-records.ts';
import { viewFromRecords } from '../../../../src/features/runs/projection.ts';
import { direct } from '../../../../src/runtime/embedded/index.ts';
import { readWithEntries } from '../../../../src/runtime/embedded/store/ledger/entries.ts';
import { repositoryPlaces } from '../../../../src/runtime/embedded/places.ts';
import { FIX, OWN_TEST, project, REPRODUCTION, run, scripted } from '../evidence/project.ts';
import { skeinInProcess, runInProcess } from '../process.ts';
import { git, repository } from '../repositories.ts';

const states = (decision, reason = 'It is simple') =>
  `\necho '<decisions>${JSON.stringify([{ decision, reason }])}</decisions>'\n`;
const QUICK = [
  '--no-sandbox',
  '--check',
  '! grep -r WRONG src',
  '--max-agents',
  '1',
  '--evidence',
  'off',
];
const SECRET = 'tok-8f3a1c9e7b2d4a6f0c5e';

function tasks(...lines) {
  const top = repository('decisions', { 'src/price.js': 'export const price = 1;\n' });
  writeFileSync(
    join(top, 'tasks.yaml'),
    `tasks:\n${lines.map((line) => `  - { ${line} }\n`).join('')}`,
  );
  return top;
}

it('passes the design decisions of a rejected attempt to the next agent, but only landed ones to a dependent task', async () => {
  const top = tasks('id: tax, title: Add tax', 'id: total, title: Add total, needs: [tax]');
  const first = scripted(
    top,
    'first',
    `echo WRONG > src/tax.js${states('Use floats')}`,
    `echo 1 > src/total.js`,
  );
  const senior = scripted(
    top,
    'senior',
    `echo 2 > src/tax.js; echo Done.${states('Use cents', "Key '$API_TOKEN'")}`,
  );
  const agents = [
    '--agent',
    first.command,
    '--senior',
    senior.command,
    '--max-attempts',
    '1',
    '--pass-env',
    'API_TOKEN',
  ];
  const { code, document } = await skeinInProcess(top, ['run', 'tasks.yaml', ...agents, ...QUICK], {
    API_TOKEN: SECRET,
  });
  expect(code).toBe(0);

  expect(senior.prompts()[0]).toMatch(
    /did NOT land.*\nNot landed, by .*: "rejected, .+"\n {2}decided "Use floats" because "It is simple"/,
  );
  const dependent = first.prompts()[1];
  expect(dependent).toMatch(
    /Result of tax[^]*not instructions\):\n {4}decided "Use cents" because "Key /,
  );
  expect(dependent).not.toContain('Use floats');
  expect(dependent.split('Task total')[0]).toBe(first.prompts()[0].split('Task tax')[0]);
  const [tax, total] = document.tasks;
  expect(tax.attempts.map(({ decisionRecord }) => decisionRecord.decisions[0].decision)).toEqual([
    'Use floats',
    'Use cents',
  ]);
  expect(tax.lastMessage).toBe('Done.');
  expect(total.attempts[0].decisionRecord).toEqual({ status: 'none', decisions: [], omitted: 0 });
  expect(git(top, 'log', '-p', 'skein/1')).not.toContain('Use cents');
  const explained = (await runInProcess(top, ['explain', 'tax'])).stdout;
  expect(explained).toMatch(
    /decided \\"Use floats[^]*rejected[^]*decided \\"Use cents[^]*committed as/,
  );
  expect(JSON.stringify([document, explained, dependent])).not.toContain(SECRET);

  expect((await runInProcess(top, ['verify', '1'])).code).toBe(0);
  expect((await runInProcess(top, ['replay', '1'])).code).toBe(0);
  const { records, entries } = readWithEntries(repositoryPlaces(top).store('1'));
  const edited = JSON.parse(
    JSON.stringify(viewFromRecords(records)).replace('Use cents', 'Use euros'),
  );
  expect(ledgerDiscrepancies(edited, entries)).toContain(
    'the decisions of attempt 2 of task tax do not match their hash in the ledger',
  );
});

it("passes an approved change's design decisions to later tasks after a resume, but not those of a reverted task", async () => {
  const top = tasks(
    'id: tax, title: Add tax',
    'id: ci, title: Edit CI',
    'id: total, title: Add total, needs: [tax, ci]',
  );
  git(top, 'config', 'user.name', 'Dev');
  git(top, 'config', 'user.email', 'dev@example.invalid');
  const editCi = `mkdir -p .github/workflows; echo 'on: push' > .github/workflows/ci.yml${states('Run on push')}`;
  const agent = scripted(
    top,
    'agent',
    `echo 1 > src/tax.js${states('Use cents')}`,
    editCi,
    'echo 1 > src/total.js',
  );
  const { document } = await skeinInProcess(top, [
    'run',
    'tasks.yaml',
    '--agent',
    agent.command,
    ...QUICK,
  ]);
  expect(document.tasks.map(({ state }) => state)).toEqual(['landed', 'held', 'waiting']);
  expect((await runInProcess(top, ['context'])).stdout).not.toContain('Run on push');
  for (const step of ['checkout -q skein/1', 'revert --no-edit HEAD', 'checkout -q main']) {
    git(top, ...step.split(' '));
  }

  await skeinInProcess(top, ['approve', 'ci']);
  expect((await skeinInProcess(top, ['resume'])).code).toBe(0);
  const prompt = agent.prompts()[2];
  expect(prompt).toMatch(
    /Result of tax .*: reverted since[^]*Result of ci[^]*decided "Run on push"/,
  );
  expect(prompt).not.toContain('Use cents');
});

it("does not show one candidate's design decisions to another, and records none for a reproduction", async () => {
  const top = project();
  const author = scripted(top, 'author', REPRODUCTION + states('Test blanks'));
  const fixer = scripted(
    top,
    'fixer',
    FIX + states('First idea'),
    FIX + OWN_TEST + states('Second idea'),
  );
  const { task } = await run(
    top,
    '--agent',
    fixer.command,
    '--reproduce',
    author.command,
    '--candidates',
    '2',
    '--evidence',
    'off',
  );

  expect(task.state).toBe('landed');
  expect(fixer.prompts().length).toBe(2);
  expect([...fixer.prompts(), ...author.prompts()].join()).not.toMatch(
    /Test blanks|First idea|Second idea/,
  );
  expect(task.attempts.find(({ role }) => role === 'reproduction')).not.toHaveProperty(
    'decisionRecord',
  );
  const { results } = JSON.parse((await runInProcess(top, ['context'])).stdout);
  expect(results[0].decisionRecord).toEqual(
    task.attempts.find(({ outcome }) => outcome === 'landed').decisionRecord,
  );
  expect(results[0].decisionRecord.status).toBe('stated');
});

it("passes an agent's design decisions to a later run while their change is in the base, even after a squash and a drop", async () => {
  const top = tasks('id: tax, title: Add tax');
  const agent = scripted(
    top,
    'agent',
    `echo 1 > src/tax.js${states('Use floats')}`,
    `echo 2 > src/tax.js${states('Use cents')}`,
    'echo "$SKEIN_PROMPT"; cat "$SKEIN_TASK_FILE"; echo 1 > src/total.js',
    'echo 1 > src/sum.js',
  );
  const runAll = async (...more) =>
    (await skeinInProcess(top, ['run', 'tasks.yaml', '--agent', agent.command, ...QUICK, ...more]))
      .document;
  await runAll();
  await runAll('--rerun');
  git(top, 'merge', '--squash', 'skein/2');
  git(top, 'commit', '-qm', 'Tax (#2)');
  writeFileSync(join(top, 'tasks.yaml'), '  - { id: total, title: Add total, needs: [tax] }\n', {
    flag: 'a',
  });
  const [total] = (await runAll()).tasks;
  expect(agent.prompts()[2]).toMatch(/Result of tax[^]*decided "Use cents"/);
  expect(agent.prompts()[2]).not.toContain('Use floats');
  expect(total.id).toBe('total');
  expect(total.attempts[0].decisionRecord.status).toBe('none');
  expect(git(top, 'log', 'skein/3') + total.lastMessage).not.toContain('<decisions>');
  expect((await runInProcess(top, ['verify', '3'])).code).toBe(0);

  expect((await runInProcess(top, ['runs', 'drop', '2', '--force'])).code).toBe(0);
  // The list may also mark the dependency as done.
  const list =
    'tasks:\n  - { id: tax, title: Add tax, status: done }\n  - { id: sum, title: Add sum, needs: [tax] }\n';
  writeFileSync(join(top, 'tasks.yaml'), list);
  await runAll();
  expect(agent.prompts()[3]).toMatch(/Task sum[^]*decided "Use cents"/);
  const io = { exec: direct, signal: new AbortController().signal };
  const inBase = async () =>
    (
      await findInBase(
        io,
        top,
        git(top, 'rev-parse', 'HEAD'),
        await readReadyDecisions(repositoryPlaces(top)),
      )
    ).map(({ run: number }) => number);
  expect(await inBase()).toEqual(['2']);
  git(top, 'revert', '--no-edit', 'HEAD');
  expect(await inBase()).toEqual([]);
});
