import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { resolveAgent } from '../presets/resolve-agent.ts';
import {
  modelToArgv,
  chooseModel,
  parseModelArgv,
  DEFAULT_MODEL_OPTIONS,
  type ModelOptions,
} from './model-config.ts';

const cwd = import.meta.dirname;
const choose = (
  spec: string,
  wish: Partial<ModelOptions> = {},
  env: Record<string, string> = {},
): ReturnType<typeof chooseModel> =>
  chooseModel('m', spec, { ...DEFAULT_MODEL_OPTIONS, ...wish }, { cwd, env });
const baseUrl = 'http://127.0.0.1:8080/v1';

describe('a model configuration', () => {
  test("round-trips through the agent's arguments", () => {
    const price = fc.option(fc.record({ input: fc.nat(1e9), output: fc.nat(1e9) }), { nil: null });
    const wish = fc.record({
      baseUrl: fc.constantFrom(baseUrl, 'https://h/v1'),
      apiKeyEnv: fc.constantFrom(null, 'K'),
      price,
      steps: fc.option(fc.integer({ min: 1, max: 1000 }), { nil: null }),
      tokens: fc.option(fc.integer({ min: 1, max: 1e9 }), { nil: null }),
    });
    fc.assert(
      fc.property(wish, fc.constantFrom('qwen3', 'a/b-c:free', '--steps'), (wanted, name) => {
        const chosen = choose(`model:openai-compatible/${name}`, wanted, { K: 'x' });
        if (!chosen.ok) throw new Error(chosen.what);
        expect(parseModelArgv(modelToArgv(chosen.model))).toEqual(chosen.model);
      }),
    );
  });

  test('takes its API key only from a named environment variable', () => {
    const env = { OPENAI_COMPATIBLE_API_KEY: 'sk-secret', OPENAI_API_KEY: 'sk-other' };
    const answer = resolveAgent(
      {
        name: 'm',
        spec: 'model:openai-compatible/x',
        args: [],
        passEnv: [],
        timeoutMs: null,
        attemptPrice: null,
        model: { ...DEFAULT_MODEL_OPTIONS, baseUrl },
      },
      { cwd, path: '', env },
    );
    if (!answer.ok) throw new Error(answer.what);
    expect(answer.agent).toMatchObject({
      kind: 'model',
      network: true,
      passEnv: ['OPENAI_COMPATIBLE_API_KEY'],
      attemptPrice: null,
    });
    expect(JSON.stringify(answer.agent)).not.toContain('sk-');
    expect(choose('model:openai-compatible/x', { baseUrl })).toMatchObject({
      ok: true,
      model: { keyFrom: '' },
    });
  });

  test('is rejected with a remedy if it is incomplete or invalid', () => {
    const said = (...args: Parameters<typeof choose>): string => {
      const chosen = choose(...args);
      return chosen.ok ? 'taken' : `${chosen.kind}: ${chosen.what}; ${chosen.next}`;
    };
    expect(said('model:qwen')).toMatch(/^unknown: .*is not a valid model name/);
    expect(said('model:openai-compatible/x', { baseUrl: 'ftp://h' })).toMatch(
      /^unknown: .*not a valid endpoint URL/,
    );
    expect(said('model:openai-compatible/x', { baseUrl: 'https://me:key@h/v1' })).toMatch(
      /^unknown: .*must contain only a host and a path/,
    );
    expect(said('model:openai-compatible/x', { baseUrl, apiKeyEnv: 'MY_KEY' })).toMatch(
      /^missing: .*MY_KEY is not set/,
    );
    expect(said('model:nobody/x', {}, { NOBODY_API_KEY: 'k' })).toMatch(
      /^missing: .*@ai-sdk\/nobody is not installed; npm install --no-save --prefix .* ai@7/,
    );
  });
});
