/**
 * The guide's commands on a real llama-server. The model is the smallest of its family, and gets
 * one short reply for one task.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { hasLlamaServer } from '../../examples/cost/llama-server.ts';
import { scratchProject } from '../manual/examples.ts';
import { followGuide } from '../manual/guide.ts';
import { freePort } from '../runtime/nats/server.ts';

const MODEL = join(process.env.SKEIN_TEST_MODELS ?? '', 'chat/model.gguf');

it.skipIf(!existsSync(MODEL) || !hasLlamaServer())(
  'the guide to a local model works with a trained model',
  async () => {
    const project = scratchProject();
    const replace = {
      '-m smollm2.gguf': `-m '${MODEL}' --threads 1`,
      8080: String(await freePort()),
      'sh node_modules': 'sh ../node_modules',
      'cd bugs': 'cd bugs; head -n 1 tasks.md > first; mv first tasks.md',
      'steps: 5': 'steps: 1',
    };
    await followGuide('docs/guides/local-model.md', project, { replace });

    const { stdout } = await project.run('SKEIN_OUTPUT=text skein logs 1 add', { cwd: 'bugs' });
    expect(stdout).toMatch(/ call +\w+/);
  },
);
