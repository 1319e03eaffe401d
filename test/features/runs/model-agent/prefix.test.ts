/**
 * What servers keep of a prompt is its beginning. So whatever changes (time, place, ids, task,
 * failures) comes after what does not, and a conversation only grows at its end.
 */
import { Type } from 'typebox';
import { afterEach, expect, it, vi } from 'vitest';
import type { work } from '../../../../src/features/runs/contracts/index.ts';
import { promptText } from '../../../../src/features/runs/agents/io/command.ts';
import { runConversation } from '../../../../src/features/runs/agents/io/model/conversation.ts';
import type {
  ModelResponse,
  ModelMessage,
  ModelRequest,
} from '../../../../src/features/runs/agents/io/model/messages.ts';
import {
  type Tool,
  createModelTools,
} from '../../../../src/features/runs/agents/io/model/tools.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { taskSpec } from '../simulation/work-world.ts';

afterEach(() => void vi.useRealTimers());

/** What an attempt asks, until `answer` gives no calls any more. */
async function recordRequests(
  prompt: string,
  tools: Readonly<Record<string, Tool>>,
  steps = 1,
): Promise<ModelRequest[]> {
  const questions: ModelRequest[] = [];
  const ask = (question: ModelRequest): Promise<ModelResponse> => {
    questions.push({ ...question, messages: [...question.messages] });
    const call = {
      id: `call-${questions.length}`,
      tool: 'read',
      input: { from: questions.length },
      wrong: null,
    };
    const said = {
      type: 'tool-call',
      toolCallId: call.id,
      toolName: call.tool,
      input: call.input,
    } as const;
    const calls = questions.length < steps ? [call] : [];
    const answer = [{ role: 'assistant', content: calls.map(() => said) }] as const;
    const messages = answer as unknown as ModelMessage[];
    return Promise.resolve({
      ok: true,
      text: 'Done.',
      calls,
      finish: 'stop',
      messages,
      tokens: null,
    });
  };
  const bounds = {
    stepsMax: steps,
    tokensMax: 1e9,
    budget: null,
    price: null,
    idleMs: 1,
    deadline: 1e6,
  };
  const world = {
    ask,
    tools,
    say: () => {},
    now: () => 0,
    wait: () => Promise.resolve(),
    random: () => 0,
  };
  expect(await runConversation(prompt, bounds, world)).toMatchObject({ ok: true });
  return questions;
}

it('the prompt prefix is identical across tasks, directories and dates, with no timestamps or ids', async () => {
  const first = async (
    task: work.TaskSpec,
    failure: string,
    now: string,
  ): Promise<readonly [tools: string, words: string]> => {
    vi.useFakeTimers({ toFake: ['Date'], now: new Date(now) });
    const root = temporaryDirectory('prefix');
    const tools = createModelTools({
      root,
      checks: task.checks.map((command) => ({ command, directory: '' })),
      env: {},
    });
    const [question] = await recordRequests(promptText(task, failure), tools);
    const { instructions, messages } = question!;
    return [
      JSON.stringify(Object.entries(tools)),
      `${instructions}\n${messages.map(({ content }) => JSON.stringify(content)).join('\n')}`,
    ];
  };
  const one = await first(
    { ...taskSpec('fix-a'), title: 'Mend the parser', checks: ['true'] },
    '',
    '2026-01-02',
  );
  const other = await first(
    { ...taskSpec('fix-b'), title: 'Write', checks: ['false'] },
    'Attempt 1:\nno',
    '2031-03-04',
  );
  expect(other[0]).toBe(one[0]);
  const [before] = one[1].split('Task fix-a: Mend the parser');
  expect(other[1].split('Task fix-b: Write')[0]).toBe(before);
  expect(before).toContain('Work in the current directory');
  // The limit on decisions is a constant.
  expect(before.replace('Give at most 6,', '')).not.toMatch(/\d/);
});

it('the conversation is append-only, except for rare trims that drop half of it', async () => {
  const read: Tool = {
    says: '',
    input: Type.Object({}),
    run: () => ({ ok: true, text: 'long '.repeat(4_000) }),
  };
  const questions = await recordRequests('Read all of it', { read }, 60);
  const texts = questions.map(({ messages }) =>
    messages.map((message) => JSON.stringify(message)).join(''),
  );
  const anew = texts.filter((text, i) => i > 0 && !text.startsWith(texts[i - 1]!));
  expect(texts).toHaveLength(60);
  expect(Math.max(...texts.map(({ length }) => length))).toBeLessThan(410_000);
  expect(anew.length).toBeGreaterThan(0);
  expect(anew.length).toBeLessThan(6);
});
