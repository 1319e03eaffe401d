/** `skein plan --from` with real agent programs, against the scripted model. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { matrix } from '../seeds.ts';
import { hasRealAgents, isolatedMachine, NOBODY } from './isolated-machine.ts';
import { inOrder, TOKENS } from './scripted-model.ts';

const FILES = { 'SPEC.md': '# Calculator\n\nAdd subtraction, and document it.\n' };
const draft = (needs: string) =>
  `- [ ] Add subtraction (id: sub)\n- [ ] Document it (id: docs, needs: ${needs})\n`;

describe.skipIf(!hasRealAgents)(
  'drafting a plan (needs root and the agent programs)',
  { timeout: 300_000 },
  () => {
    it.each(matrix(['claude', 'codex', 'acp:gemini --acp']))(
      '%s corrects its draft and cannot reach the repository',
      async (agent) => {
        await using machine = await isolatedMachine({ uid: NOBODY, files: FILES });
        const { model, repository } = machine;
        const first = inOrder(
          { write: 'skein-tasks.md', content: draft('subtract') },
          { run: `touch ${repository}/planted` },
        );
        const second = inOrder(
          { read: 'skein-tasks.md' },
          { write: 'skein-tasks.md', content: draft('sub') },
        );
        model.script = (request) =>
          (request.prompt.includes('Earlier attempts') ? second : first)(request);

        const { code, stdout, stderr } = await machine.run([
          'skein',
          'plan',
          '--from',
          'SPEC.md',
          '--agent',
          agent,
        ]);
        expect(code, stdout + stderr).toBe(0);
        const result = JSON.parse(stdout);
        // Over ACP, Gemini does not report the requests of its model router.
        const tokens = agent.startsWith('acp:')
          ? (TOKENS.input + TOKENS.output) * model.requests.length
          : model.tokensServed;
        expect(result).toMatchObject({ attempts: 2, tokens });
        expect(result.cost).toEqual(
          agent === 'claude'
            ? { spent: 6000 * model.requests.length, unknown: 0 }
            : { spent: expect.any(Number), unknown: 0, isEstimate: true },
        );
        expect(result.cost.spent).toBeGreaterThan(0);
        expect(model.requests[0]!.prompt).toContain('Add subtraction, and document it.');
        expect(model.requests.at(-1)!.prompt).toMatch(/line 2: .*subtract/);
        expect(readFileSync(join(repository, 'tasks.md'), 'utf8')).toBe(draft('sub'));
        expect(existsSync(join(repository, 'planted'))).toBe(false);
      },
    );
  },
);
