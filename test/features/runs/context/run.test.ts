/**
 * The shared prefix and the results of landed tasks, through `skein run` with a real repository and
 * a scripted endpoint.
 */
import { writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterEach, expect, it } from 'vitest';
import {
  calls,
  type Endpoint,
  endpoint,
  fails,
  repliesWith,
  type Script,
} from '../model-agent/endpoint.ts';
import { skeinInProcess, runInProcess } from '../process.ts';
import { git, repository } from '../repositories.ts';

let server: Endpoint | undefined;
afterEach(() => server?.close());

const FILES = {
  'src/price.js':
    'export function price(item) {\n  return item.cents;\n}\nexport const TOKEN = "tok-in-source";\n',
  '.env.production': 'KEY=committed-secret\n',
  '.gitignore': 'private.js\n',
  '.agents/skills/cents/SKILL.md':
    '---\nname: cents\ndescription: Money\n---\nKeep amounts in cents.\n',
};
const TASKS = `tasks:
  - { id: tax, title: Add tax, checks: ['! grep -r WRONG src'] }
  - { id: total, title: Add total, needs: [tax] }
`;
const CACHED = {
  prompt_tokens: 1000,
  completion_tokens: 100,
  prompt_tokens_details: { cached_tokens: 900 },
};
const write = (path: string, text: string): Script => calls(['write', { path, text }]);

it('gives model agents the same prompt prefix across landings and a resume, and dependent tasks only landed results', async ({
  annotate,
}) => {
  await annotate('starts skein twice, with three attempts of an agent');
  const top = repository('context', FILES);
  writeFileSync(join(top, 'private.js'), 'export function ignoredByGit() {}\n');
  server = await endpoint(
    write('src/tax.js', 'export function rejectedIdea() {} // WRONG\n'),
    repliesWith('My rejected reasoning.'),
    write('src/tax.js', 'export function tax(cents, rate = 0.2) {\n  return cents * rate;\n}\n'),
    repliesWith('My accepted reasoning.', CACHED),
    fails(401),
    write('src/total.js', 'export const total = (items) => items.length;\n'),
    repliesWith('Done.', CACHED),
  );
  const agent = `{ model: openai-compatible/test, baseUrl: '${server.url}', price: { input: 1, output: 2, cacheRead: 0.1 } }`;
  writeFileSync(join(top, 'skein.yaml'), `agents:\n  mine: ${agent}\n`);
  writeFileSync(join(top, 'tasks.yaml'), TASKS);
  expect(
    (await skeinInProcess(top, ['run', 'tasks.yaml', '--agent', 'mine', '--check', 'true'])).code,
  ).toBe(4);
  const before = JSON.parse((await runInProcess(top, ['context', 'tax'])).stdout);
  const { code, document } = await skeinInProcess(top, ['resume']);
  expect(code).toBe(0);

  const prefixes = new Set(
    server.sent.map(({ body }) => JSON.stringify([body.tools, body.messages[0]])),
  );
  expect(server.sent.length).toBe(7);
  expect(prefixes.size).toBe(1);
  const prefix = server.sent[0]!.body.messages[0]!.content as string;
  expect(prefix).toContain('src/\n price.js: price, TOKEN\n');
  expect(prefix).toContain('Keep amounts in cents.');
  expect(prefix).not.toMatch(
    /\.env|committed-secret|tok-in-source|private|ignoredByGit|abridged|tax/,
  );
  expect(prefix).not.toContain(dirname(top));
  const shown = JSON.parse((await runInProcess(top, ['context', '--prefix'])).stdout);
  expect(prefix.endsWith(`\n\n${shown.prefixes[0].text}`)).toBe(true);

  const prompt = server.sent.at(-1)!.body.messages[1]!.content as string;
  const commit = git(top, 'rev-parse', 'skein/1~1').trim();
  expect(prompt).toContain(
    `Result of tax (commit ${commit.slice(0, 12)}): Add tax\n  added src/tax.js\n`,
  );
  expect(prompt).toContain(
    'since the repository map was made:\nadded src/tax.js\n  added: export function tax(cents, rate = 0.2)',
  );
  expect(prompt).not.toMatch(/reasoning|rejectedIdea/);
  const after = JSON.parse((await runInProcess(top, ['context', '1', 'total'])).stdout);
  expect(after.results.map(({ task }: { task: string }) => task)).toEqual(['tax', 'total']);
  expect(after.results[0]).toEqual(before.results[0]);
  // Four answers cost 1,200 each, and the two that read 900 tokens from the cache 390 each.
  expect(document.used).toMatchObject([
    { agent: 'mine', tokens: 6600, cachedTokens: 1800, cost: 5580 },
  ]);
  expect((await runInProcess(top, ['verify', '1'])).code).toBe(0);
});

it("gives a command agent its dependencies' results in the prompt and the task file", async ({
  annotate,
}) => {
  await annotate('starts skein and two agents');
  const top = repository('context-shell', FILES);
  const agent = `case "$SKEIN_TASK" in
      *tax) printf 'export function price(item, taxed) {}\\n' > src/price.js ;;
      *) cp "$SKEIN_TASK_FILE" task.json; printf %s "$SKEIN_PROMPT" > prompt.txt ;;
    esac`;
  writeFileSync(join(top, 'tasks.yaml'), TASKS);
  expect(
    (await skeinInProcess(top, ['run', 'tasks.yaml', '--agent', `sh:${agent}`, '--check', 'true']))
      .code,
  ).toBe(0);
  expect(JSON.parse(git(top, 'show', 'skein/1:task.json'))).toMatchObject({
    resultsOmitted: 0,
    results: [
      {
        task: 'tax',
        files: [{ path: 'src/price.js', status: 'modified' }],
        signatures: [
          {
            path: 'src/price.js',
            status: 'changed',
            signature: 'export function price(item, taxed)',
          },
          { path: 'src/price.js', status: 'removed', signature: 'export const TOKEN' },
        ],
        checks: [{ status: 'green' }, { status: 'green' }],
      },
    ],
  });
  expect(git(top, 'show', 'skein/1:prompt.txt')).toContain(
    'changed: export function price(item, taxed)',
  );
  expect((await runInProcess(top, ['context', 'nothing'])).code).toBe(2);
});
