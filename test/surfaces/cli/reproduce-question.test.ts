import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { wantsReproduction } from '../../../src/surfaces/cli/run/reproduce-question.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

function person(...answers) {
  const repository = temporaryDirectory('question');
  const questions = [];
  const ask = async (question, onClose) => (questions.push(question), answers.shift() ?? onClose);
  const wants = ({ kind = 'preset', isTTY = true, env = {}, request = {}, mayAsk = true } = {}) => {
    const spec = {
      repository,
      agents: [{ kind, only: null, attemptPrice: 250_000 }],
      tasks: [{ given: true }],
    };
    return wantsReproduction(
      request,
      { spec },
      { stdout: { isTTY }, stderr: { isTTY: true }, env, ask },
      mayAsk,
    );
  };
  return { wants, questions, hasState: () => existsSync(join(repository, '.skein')) };
}

describe('the prompt that offers reproduction tests', () => {
  it.each([
    [[''], true],
    [['N'], false],
    [['maybe', 'yes'], true],
  ])(
    'is shown once with the cost, and the answers %j are remembered as %s',
    async (answers, expected) => {
      const { wants, questions } = person(...answers);
      expect(await wants()).toEqual(expected);
      expect(await wants()).toEqual(expected);
      expect(await wants({ mayAsk: false })).toEqual(expected);
      expect(questions).toHaveLength(answers.length);
      expect(questions[0]).toContain('$0.25');
    },
  );

  it.each([
    { isTTY: false },
    { env: { CI: 'true' } },
    { kind: 'shell' },
    { request: { reproduce: false } },
  ])('is not asked, and an earlier yes does not count, with %j', async (situation) => {
    const { wants, questions } = person('y');
    expect(await wants(situation)).toBe(false);
    expect(questions).toEqual([]);
    expect(await wants()).toBe(true);
    expect(await wants(situation)).toBe(false);
  });

  it('starts and stores nothing after Ctrl-C', async () => {
    const { wants, hasState } = person();
    await expect(wants()).rejects.toThrow('nothing was started');
    expect(hasState()).toBe(false);
  });
});
