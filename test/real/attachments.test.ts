/**
 * Real agent programs read a run's attachments with their own tools, and nobody is there to give
 * permission.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'vitest';
import { matrix } from '../seeds.ts';
import { hasRealAgents, isolatedMachine, NOBODY } from './isolated-machine.ts';
import { inOrder } from './scripted-model.ts';

const PIXEL =
  'iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mP8z8BQDwAEhQGAhKmMIQAAAABJRU5ErkJggg==';

/** Starts a run, or with the argument `reply` continues it. */
const PROGRAM = `
import { openRuns } from '${join(import.meta.dirname, '../../dist/entry/index.js')}';
const [step, spec, sandbox] = process.argv.slice(2);
const value = (outcome) => { if (!outcome.ok) throw new Error(JSON.stringify(outcome.problem)); return outcome.value; };
const runs = value(await openRuns('.'));
const request = {
  cwd: process.cwd(), tasksFile: null, messages: [], tasks: [{ id: 'fix', title: 'Fix the build' }], attachments: '../files',
  agents: [{ name: 'real', spec, args: [], passEnv: [], timeoutMs: null, attemptPrice: null }], agentsDefined: [],
  checks: [{ name: null, command: 'true', directory: '', kind: null, timeoutMs: null, source: 'test' }], setup: null,
  agentsMax: 1, checksMax: 1, attemptsMax: 1, wallTimeMs: null, costMax: null, passEnv: [], sandbox: sandbox === 'true',
  goals: [], mutants: false, packs: [],
};
const live = step === 'reply' ? value(await runs.reply('1', 'fix', 'See the new files')).resumed : value(await runs.start(value(await runs.prepare(request))));
console.log((await live.ended).tasks[0].state);`;

const AGENTS = matrix(['claude', 'codex', 'gemini', 'opencode', 'copilot', 'qwen', 'pi']);
const RUNS = AGENTS.flatMap((name) => matrix([true, false]).map((sandbox) => ({ name, sandbox })));

describe.skipIf(!hasRealAgents)(
  'real agent programs and attachments (needs root and the agent programs)',
  () => {
    it.for(RUNS)(
      "$name (sandbox: $sandbox) reads a task's attachments, including those added before a reply",
      async ({ name, sandbox }, { expect }) => {
        await using machine = await isolatedMachine({ uid: NOBODY, files: { 'README.md': 'x\n' } });
        const { model, repository } = machine;
        const files = join(repository, '../files');
        mkdirSync(files);
        writeFileSync(join(files, 'first.log'), 'FIRST_ERROR\n');
        writeFileSync(join(repository, '../run.mjs'), PROGRAM);
        const session = async (step: string, names: string[], last) => {
          model.script = (request) => {
            const reads = names.map((file) => ({
              read: new RegExp(`/[\\w/.-]+/attachments/${file}`).exec(request.prompt)![0],
            }));
            return inOrder(...reads, last)(request);
          };
          const { stdout, stderr } = await machine.run([
            'node',
            '../run.mjs',
            step,
            name,
            `${sandbox}`,
          ]);
          expect(stdout.trim(), stderr).toBe('needs-input');
          return model.requests.at(-1)!;
        };
        const ask = { say: 'Which job failed?' };
        expect((await session('start', ['first.log'], ask)).results[0]).toContain('FIRST_ERROR');

        writeFileSync(join(files, 'second.log'), 'SECOND_ERROR\n');
        writeFileSync(join(files, 'shot.png'), Buffer.from(PIXEL, 'base64'));
        // The scripted model reads Codex's files with `cat`.
        const resumed = await session(
          'reply',
          name === 'codex' ? ['second.log'] : ['second.log', 'shot.png'],
          ask,
        );
        expect(resumed.prompts.length).toBe(2);
        expect(resumed.results[0]).toEqual(expect.stringContaining('SECOND_ERROR'));
        // Copilot CLI opens the image, but does not send it to this provider.
        if (name === 'copilot') {
          expect(resumed.results[1]).toContain('Viewed image file successfully');
        } else if (name !== 'codex') {
          expect(JSON.stringify(resumed.body)).toMatch(/"(?:media_type|mimeType)":"image\//);
        }
      },
    );
  },
);
