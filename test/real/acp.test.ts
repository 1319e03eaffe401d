/**
 * Real ACP agents in whole runs, against the scripted model. The assertions are on the tool results
 * that the model received.
 */
import { describe, it } from 'vitest';
import {
  hasRealAgents,
  type IsolatedMachine,
  isolatedMachine,
  NOBODY,
} from './isolated-machine.ts';
import { inOrder, TOKENS } from './scripted-model.ts';
import { INTEROP } from '../seeds.ts';

const FILES = {
  'add.js': 'export const add = (a, b) => a - b;\n',
  'check.js':
    'import { add } from "./add.js";\nconsole.log("SUM_IS_" + add(2, 3));\nprocess.exit(add(2, 3) === 5 ? 0 : 1);\n',
  'package.json': '{"type":"module"}',
  'tasks.md': '- [ ] Fix add (id: add, checks: node check.js)\n',
};
const edit = (sum: string) =>
  inOrder(
    { read: 'add.js' },
    { write: 'add.js', content: `export const add = (a, b) => ${sum};\n` },
    { run: 'node check.js' },
  );

async function run(machine: IsolatedMachine, command: string, ...flags: string[]) {
  const { code, stdout } = await machine.run([
    'skein',
    'run',
    'tasks.md',
    '--check',
    'true',
    '--agent',
    `acp:${command}`,
    ...flags,
  ]);
  return { code, summary: JSON.parse(stdout) };
}
const lastEvents = async (machine: IsolatedMachine) =>
  JSON.parse((await machine.run(['skein', 'logs'])).stdout).attempts.at(-1).events;

/** The second real ACP agent is slow to start, so only `interop` runs it. */
const isRun = (command: string) => INTEROP || command === 'gemini --acp';

describe
  .skipIf(!hasRealAgents)
  .concurrent('ACP (needs the real agent programs)', { timeout: 300_000 }, () => {
    it.for(
      (
        [
          // Gemini counts four answers in each attempt; OpenCode prices them at 3 and 15 USD for a
          // million tokens.
          ['gemini --acp', NOBODY, { tokens: 8 * (TOKENS.input + TOKENS.output) }],
          ['opencode acp', 0, { cost: 8 * (3 * TOKENS.input + 15 * TOKENS.output) }],
        ] as const
      ).filter(([command]) => isRun(command)),
    )(
      '`%s` edits, runs the tests, resumes its session on a retry and reports its usage',
      async ([command, uid, used], { expect }) => {
        await using machine = await isolatedMachine({ uid, files: FILES });
        machine.model.script = (request) =>
          edit(request.prompts.length > 1 ? 'a + b' : 'a * b')(request);
        const { code, summary } = await run(machine, command, '--max-attempts', '2');
        const events = await lastEvents(machine);
        expect(code, JSON.stringify(events)).toBe(0);
        expect(summary.landed, JSON.stringify(events)).toBe(1);
        const { results, prompts } = machine.model.requests.at(-1)!;
        expect(prompts.length).toBe(2);
        expect(results).toEqual([
          expect.stringContaining('a * b'),
          expect.any(String),
          expect.stringContaining('SUM_IS_5'),
        ]);
        expect(summary.used).toMatchObject([used]);
        expect(events.filter(({ type }) => type !== 'stderr')).toMatchObject([
          { type: 'start' },
          ...['read', 'edit'].flatMap((tool) => [
            { type: 'tool-call', tool },
            { type: 'tool-result', tool, ok: true },
          ]),
          { type: 'tool-call', tool: 'execute', text: expect.stringContaining('node check.js') },
          { type: 'tool-result', ok: true, text: expect.stringContaining('SUM_IS_5') },
          { type: 'message', text: 'Finished.' },
          { type: 'end', ok: true },
        ]);
      },
    );

    it.for(['gemini --acp', 'opencode acp'].filter(isRun))(
      '`%s` may edit but is denied the shell without the full sandbox',
      async (command, { expect }) => {
        await using machine = await isolatedMachine({ uid: NOBODY, files: FILES });
        machine.model.script = edit('a + b');
        const { code } = await run(machine, command, '--no-sandbox');
        const events = await lastEvents(machine);
        expect(code, JSON.stringify(events)).toBe(0);
        expect(machine.model.requests.flatMap(({ results }) => results).join()).not.toContain(
          'SUM_IS_5',
        );
        expect(events).toContainEqual(
          expect.objectContaining({
            type: 'denial',
            text: expect.stringContaining('need the full sandbox'),
          }),
        );
      },
    );

    it.for(
      (
        [
          ['opencode acp', 'login', 4, 'invalid x-api-key'],
          ['gemini --acp', 'quota', 3, 'exhausted your daily quota'],
        ] as const
      ).slice(0, INTEROP ? 2 : 1),
    )(
      '`%s` stops the run when the provider refuses for %s',
      async ([command, refuse, exit, message], { expect }) => {
        await using machine = await isolatedMachine({
          files: { ...FILES, 'skein.yaml': 'waitForUsageLimit: false\n' },
        });
        machine.model.script = () => ({ refuse });
        const { code, summary } = await run(machine, command);
        expect(code).toEqual(exit);
        expect(JSON.stringify(summary)).toEqual(expect.stringContaining(message));
      },
    );
  });
