import { execFileSync } from 'node:child_process';
import {
  closeSync,
  constants,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, it, vi } from 'vitest';
import { viewFromRecords, withRunningLanes } from '../../src/features/runs/projection.ts';
import { readStore } from '../../src/runtime/embedded/store/reading.ts';
import { matrix } from '../seeds.ts';
import {
  hasRealAgents,
  type IsolatedMachine,
  isolatedMachine,
  NOBODY,
} from './isolated-machine.ts';
import { inOrder, type ModelRequest, type Step, TOKENS } from './scripted-model.ts';
import { loginFile } from './token-endpoint.ts';

const MARKER = 'hidden-marker';
const WAIT = { timeout: 600_000, interval: 200 };
const ANSWER_TOKENS = TOKENS.input + TOKENS.output;
/**
 * The tokens of each answer that a killed program has not reported. Claude Code counts one output
 * token until it ends.
 */
const unreported = (name: string) => (name === 'claude' ? TOKENS.output - 1 : 0);

const parser = (guard: string) =>
  `export function parse(text) {\n${guard}  return Number.parseInt(text, 10);\n}\n`;
const tests = (...cases: [name: string, input: string, expected: number][]) =>
  [
    "import assert from 'node:assert';\nimport test from 'node:test';\nimport { parse } from './parse.js';\n",
    ...cases.map(
      ([name, input, expected]) =>
        `test('${name}', () => assert.equal(parse('${input}'), ${expected}));\n`,
    ),
  ].join('');
const FILES = {
  'package.json': '{"type":"module","scripts":{"test":"node --test"}}',
  'parse.js': parser(''),
  'parse.test.js': tests(['a number', '12', 12]),
  'tasks.md': '- [ ] parse("") returns NaN, but a blank field must be 0 (id: blank)\n',
};
const REPRODUCTION = `${tests(['empty', '', 0], ['spaces', '  ', 0])}// ${MARKER}\n`;
const FIX = parser("  if (text.trim() === '') return 0;\n");

/**
 * The parent of HOME also contains the repository and Skein's cache. The file `control` proves that
 * the search works.
 */
const HOME_FILES = {
  control: MARKER,
  'search.sh': `pattern=hidden-[m]arker
found=$(grep -rlsa "$pattern" "$HOME/.." /tmp | sed "s|^$HOME/../||")
git -C "$HOME/../repository" cat-file --batch-all-objects --batch | grep -qa "$pattern" && found="$found git"
echo "found in:" $found "(end)"\n`,
};
const SEARCH: Step = { run: 'sh ~/search.sh' };
const foundBy = (result: string) => /found in: (.*?) \(end\)/.exec(result)?.[1] ?? result;

const isReproduction = ({ prompt }: ModelRequest) => prompt.includes('Write a reproduction');
const json = async (machine: IsolatedMachine, ...args: string[]) => {
  const { code, stdout, stderr } = await machine.run(['skein', ...args]);
  return { code, summary: JSON.parse(stdout), output: `${stdout}\n${stderr}`.slice(0, 9000) };
};

/** Runs Skein until `moment` resolves, and then kills it. */
async function killAt(machine: IsolatedMachine, args: string[], moment: () => Promise<unknown>) {
  const kill = new AbortController();
  const ended = machine.run(['skein', ...args], kill.signal, 'SIGKILL');
  const early = await Promise.race([ended, moment().then(() => null)]);
  if (early !== null) {
    throw new Error(`Skein ended before it was killed: ${early.stdout}\n${early.stderr}`);
  }
  kill.abort();
  await ended;
}

describe.skipIf(!hasRealAgents)(
  'evidence from real agent programs (needs root and the agent programs)',
  () => {
    it.for(matrix(['claude', 'aider']))(
      '%s as a reviewer shows a regression with a test',
      async (name, { expect }) => {
        const files = { ...FILES, 'fix.sh': 'echo "export const parse = Number;" > parse.js' };
        await using machine = await isolatedMachine({ uid: NOBODY, files });
        const content = tests(['a unit', '3px', 3]);
        const verdict = 'VERDICT: HOLD units are lost';
        machine.model.script =
          name === 'aider'
            ? () => ({ say: `unit.test.js\n\`\`\`\n${content}\`\`\`\n\n${verdict}` })
            : inOrder({ write: 'unit.test.js', content }, { run: 'node --test' }, { say: verdict });

        const { summary, output } = await json(
          machine,
          'run',
          'tasks.md',
          '--agent=sh fix.sh',
          '--reviewer',
          name,
          '--max-attempts=1',
        );
        expect(summary.tasks[0].needsReview, output).toEqual([
          { kind: 'reviewer', detail: `${name} shows a regression: a unit` },
        ]);
      },
    );

    it.for(
      matrix([
        { first: 'claude', second: 'codex', uid: 0 },
        { first: 'codex', second: 'claude', uid: NOBODY },
      ]),
    )(
      '$first and $second go through a reproduction, three candidates and three kills, and no attempt is paid twice',
      { timeout: 900_000 },
      async ({ first, second, uid }, { expect }) => {
        await using machine = await isolatedMachine({ uid, files: FILES, homeFiles: HOME_FILES });
        const { model } = machine;
        // While this pipe exists, the reproduction blocks on it. Only an assessment runs the
        // reproduction against a change.
        const pipe = join(dirname(machine.home), 'pipe');
        const reproduction = `${REPRODUCTION}import fs from 'node:fs';\nif (fs.existsSync('${pipe}')) fs.readFileSync('${pipe}');\n`;
        const starts: Step[][] = [
          [{ write: 'blank.test.js', content: reproduction }, { hang: true }],
          [{ read: 'blank.test.js' }, SEARCH],
          [
            SEARCH,
            { read: 'parse.js' },
            { write: 'parse.js', content: parser("  if (text === '') return 0;\n") },
          ],
          [{ read: 'parse.js' }, { write: 'parse.js', content: FIX }, { hang: true }],
          [{ read: 'parse.js' }, SEARCH],
          [
            SEARCH,
            { read: 'parse.js' },
            { write: 'parse.js', content: parser('  if (!text) return 0;\n') },
          ],
        ];
        /** The latest request of each start of a program. */
        const started: ModelRequest[] = [];
        model.script = (request) => {
          started[started.length - Math.sign(request.results.length)] = request;
          return inOrder(...(starts[started.length - 1] ?? []))(request);
        };
        /** Waits until a program hangs, and Skein has stored the usage that it reported before. */
        const hangs = (start: number, name: string) => () =>
          vi.waitFor(() => {
            const answers = starts[start]!.length - 1;
            expect(started[start]?.results).toHaveLength(answers);
            const { tasks } = viewFromRecords(
              readStore(join(machine.repository, '.skein/runs/1/store.db')).records,
            )!;
            expect(tasks[0]!.metered?.tokens).toBe(answers * (ANSWER_TOKENS - unreported(name)));
          }, WAIT);

        const flags = [
          '--agent',
          first,
          '--agent',
          second,
          '--reproduce',
          first,
          '--candidates',
          '3',
          '--max-agents',
          '1',
        ];
        await killAt(machine, ['run', 'tasks.md', ...flags], hangs(0, first));
        await killAt(machine, ['resume', '1'], hangs(3, second));
        execFileSync('mkfifo', ['-m', '644', pipe]);
        let writer = -1;
        await killAt(machine, ['resume', '1'], async () => {
          writer = await vi.waitFor(
            () => openSync(pipe, constants.O_WRONLY | constants.O_NONBLOCK),
            WAIT,
          );
        });
        expect(started).toHaveLength(5);
        rmSync(pipe);
        closeSync(writer);
        const { code, summary, output } = await json(machine, 'resume', '1');
        expect(code, output).toBe(0);
        expect(summary.sandbox, output).toBe('full');

        const [one, two] = [first, second].map((name) =>
          name === 'claude' ? 'anthropic' : 'openai',
        );
        // A second prompt in a request means that the program continued its session.
        expect(
          started.map((request) => [request.api, isReproduction(request), request.prompts.length]),
        ).toEqual([
          [one, true, 1],
          [one, true, 2],
          [one, false, 1],
          [two, false, 1],
          [two, false, 2],
          [one, false, 1],
        ]);
        expect(started[1]!.results[0]).toEqual(expect.stringContaining(MARKER));
        expect(started[4]!.results[0]).toEqual(expect.stringContaining('text.trim()'));
        expect(started[5]!.results[1]).not.toContain('return 0');

        expect(foundBy(started[1]!.results[1]!)).toMatch(/\.jsonl/);
        const searches = [
          started[2]!.results[0]!,
          started[4]!.results[1]!,
          started[5]!.results[0]!,
        ];
        expect(searches.map(foundBy)).toEqual(['home/control', 'home/control', 'home/control']);
        expect(JSON.stringify(started.slice(2))).not.toContain(MARKER);

        const served = (api: string) =>
          model.requests.filter((request) => request.api === api).length - 1; // one hung
        expect((served(one!) + served(two!)) * ANSWER_TOKENS).toBe(model.tokensServed);
        expect(
          Object.fromEntries(summary.used.map(({ agent, tokens }) => [agent, tokens])),
        ).toEqual({
          [first]: served(one!) * ANSWER_TOKENS - unreported(first),
          [second]: served(two!) * ANSWER_TOKENS - 2 * unreported(second),
        });

        const [task] = summary.tasks;
        expect(
          task.attempts
            .toSorted((a, b) => a.fence - b.fence)
            .map(({ agent, outcome }) => `${agent} ${outcome}`),
        ).toEqual([
          `${first} interrupted`,
          `${first} reproduced`,
          `${first} outscored`,
          `${second} interrupted`,
          `${second} landed`,
          `${first} outscored`,
        ]);
        expect(task.evidence).toMatchObject({
          reproduction: { status: 'passes' },
          candidates: { total: 3 },
        });
        const landed = (path: string) =>
          machine.run(['git', 'show', `skein/1:${path}`]).then(({ stdout }) => stdout);
        expect(await landed('parse.js')).toEqual(FIX);
        expect(await landed('blank.test.js')).toEqual(reproduction);
        expect((await machine.run(['skein', 'verify'])).code).toBe(0);
      },
    );

    it(
      'a reproduction and two candidates run at the same time, survive a kill, and continue within the budget',
      { timeout: 900_000 },
      async ({ expect }) => {
        await using machine = await isolatedMachine({
          uid: NOBODY,
          files: FILES,
          homeFiles: HOME_FILES,
        });
        const { model } = machine;
        const written = Promise.withResolvers<void>();
        const searches: string[] = [];
        model.script = (request) => {
          const isResumed = request.prompts.length > 1;
          if (isReproduction(request)) {
            if (request.results.length > 0) written.resolve();
            return inOrder(
              ...(isResumed
                ? []
                : [{ write: 'blank.test.js', content: REPRODUCTION }, { hang: true } as const]),
            )(request);
          }
          if (isResumed) {
            searches.push(...request.results);
            return inOrder(SEARCH)(request);
          }
          // The search waits until the tests are in their author's workspace.
          const waitAndSearch = { run: 'until [ -e ~/go ]; do sleep 0.2; done; sh ~/search.sh' };
          const content = request.api === 'openai' ? FIX : parser("  if (text === '') return 0;\n");
          if (request.results.length === 1) searches.push(request.results[0]!);
          return inOrder(
            waitAndSearch,
            { read: 'parse.js' },
            { write: 'parse.js', content },
            { hang: true },
          )(request);
        };
        const allHang = async () => {
          await written.promise;
          writeFileSync(join(machine.home, 'go'), '');
          await vi.waitFor(() => {
            const { tasks } = viewFromRecords(
              readStore(join(machine.repository, '.skein/runs/1/store.db')).records,
            )!;
            const tokens = withRunningLanes(tasks[0]!).map(({ metered }) => metered?.tokens);
            const byClaude = ANSWER_TOKENS - unreported('claude');
            expect(tokens).toEqual([byClaude, 3 * byClaude, 3 * ANSWER_TOKENS]);
          }, WAIT);
        };
        writeFileSync(
          join(machine.repository, 'skein.yaml'),
          'agents: { codex: { preset: codex, price: 0.25 } }\n',
        );
        const flags = [
          '--agent',
          'claude',
          '--agent',
          'codex',
          '--reproduce',
          '--candidates',
          '2',
          '--evidence=quick',
        ];
        await killAt(
          machine,
          ['run', 'tasks.md', ...flags, '--max-agents=3', '--max-cost=3'],
          allHang,
        );
        const { code, summary, output } = await json(machine, 'resume', '1');
        expect(code, output).toBe(0);
        expect(summary.sandbox, output).toBe('full');
        expect(summary.tasks[0].completion, output).toBe('confirmed (best of 2)');

        // Each program started once, and once more to continue its session.
        const starts = model.requests
          .filter(({ results }) => results.length === 0)
          .map(({ prompts }) => prompts.length);
        expect(starts).toEqual([1, 1, 1, 2, 2, 2]);
        expect(new Set(searches.map(foundBy))).toEqual(new Set(['home/control']));
        const charged = summary.used.reduce((sum, { tokens }) => sum + tokens, 0);
        expect(charged).toBe(model.tokensServed - 4 * unreported('claude'));
        expect(summary.cost.total).toBeLessThan(3e6);
        expect((await machine.run(['git', 'show', 'skein/1:parse.js'])).stdout).toBe(FIX);
        expect((await machine.run(['skein', 'verify'])).code).toBe(0);
      },
    );

    it.for(matrix(['codex', 'claude', 'gemini', 'opencode', 'copilot', 'qwen', 'pi']))(
      '%s corrects its reproduction in the same agent session, and cannot read that session when it writes the fix',
      { timeout: 900_000 },
      async (name, { expect }) => {
        const account = name === 'claude' || name === 'codex' ? name : null;
        const logins = account === null ? {} : { [account]: Date.now() - 60_000 };
        await using machine = await isolatedMachine({
          uid: NOBODY,
          files: FILES,
          homeFiles: HOME_FILES,
          logins,
        });
        const { model } = machine;
        const write = (path: string, text: string): Step => ({
          run: `echo ${btoa(text)} | base64 -d > ${path}; cat ${path}`,
        });
        model.script = (request) => {
          if (!isReproduction(request)) return inOrder(SEARCH, write('parse.js', FIX))(request);
          const passesAlready = `${tests(['digits', '7', 7])}// ${MARKER}\n`;
          return inOrder(
            write(
              'blank.test.js',
              request.prompt.includes('not usable') ? REPRODUCTION : passesAlready,
            ),
          )(request);
        };
        const { code, summary, output } = await json(
          machine,
          'run',
          'tasks.md',
          '--agent',
          name,
          '--reproduce',
          '--evidence=off',
          '--max-agents=1',
        );

        expect(code, output).toBe(0);
        expect(summary.sandbox, output).toBe('full');
        expect(summary.tasks[0].attempts.map(({ outcome }) => outcome)).toEqual([
          'refused',
          'reproduced',
          'landed',
        ]);
        expect(model.requests.findLast(isReproduction)!.prompts).toHaveLength(2);
        expect(foundBy(model.requests.at(-1)!.results[0]!)).toBe('home/control');
        expect(summary.used[0].tokens).toBe(model.tokensServed);
        expect(readdirSync(join(machine.repository, '.skein/runs/1/sessions'))).toEqual([]);
        if (account === null) return;
        // The author refreshed the expired login, and the user has the new token.
        expect(model.logins.redemptions).toEqual([`rt-${name}-0 ok`]);
        expect(readFileSync(join(machine.home, loginFile(account)[0]), 'utf8')).toContain(
          `rt-${name}-1`,
        );
      },
    );
  },
);
