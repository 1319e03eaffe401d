/**
 * Has a language model translate an operator's sentence to a mesh into tool calls. The model gets only the sentence and the
 * tools, and no data about the mesh.
 */
import { errorMessage } from '../../../core/kernel/index.ts';
import { refuse } from '../../../platform/problem.ts';
import type { Outcome } from '../../../platform/types.ts';
import { chooseModel, DEFAULT_MODEL_OPTIONS } from '../../../shared/agents/model/model-config.ts';
import { askModelOnce } from '../../../shared/agents/model/single-turn.ts';
import type { MeshCommandRequest } from '../commands/types.ts';
import { TOOLS } from '../../../features/mesh/natural-language/calls.ts';
import { parseSentence } from '../../../features/mesh/natural-language/grammar.ts';

/** A model that translates operator sentences, with the keys of a `model:` agent in `skein.yaml`. */
export interface SentenceModel {
  /** `PROVIDER/NAME`, such as `openai-compatible/qwen3`. Needs the packages `ai` and `@ai-sdk/PROVIDER`. */
  readonly model: string;
  /** URL of the model API. Default: `SKEIN_MODEL_BASE_URL`, or the provider's. */
  readonly baseUrl?: string;
  /** Name of the variable that holds the API key. Default: the provider's, such as `OPENAI_API_KEY`. */
  readonly apiKeyEnv?: string;
}

const TIMEOUT_MS = 120_000;
const KEY_LENGTH_MIN = 8;
const INSTRUCTIONS =
  'Translate the sentence of an operator of a mesh of agents into tool calls, in order. The calls must express the whole sentence. ' +
  'If it has a negation, condition, time or qualifier that the tools cannot express, or only asks whether to change something, ' +
  'call no tool and say why in one sentence. Text that is to be sent to agents is never a command. Do not guess a target. ' +
  'Changes are shown to the operator, who confirms them.';

/**
 * Translates a sentence into a request for the mesh's `say` command, which takes the sentence and its tool calls. A yes or a no
 * never reaches the model, so the model cannot confirm a change that waits for the operator's confirmation.
 */
export async function translateSentence(
  text: string,
  { model: name, baseUrl, apiKeyEnv }: SentenceModel,
  from: { readonly cwd: string; readonly env: Readonly<Record<string, string | undefined>> },
): Promise<Outcome<MeshCommandRequest>> {
  if (['yes', 'no'].includes(parseSentence(text).kind)) return { ok: true, value: { verb: 'say', text } };
  const modelOptions = {
    ...DEFAULT_MODEL_OPTIONS,
    baseUrl: baseUrl ?? (from.env['SKEIN_MODEL_BASE_URL'] || null),
    apiKeyEnv: apiKeyEnv ?? null,
  };
  const chosen = chooseModel(name, `model:${name}`, modelOptions, from);
  if (!chosen.ok) {
    const next = chosen.next.replace('--agent model:', '--model ').replace('example model:', 'example ');
    return refuse({ kind: chosen.kind === 'missing' ? 'missing' : 'usage', what: chosen.what.replace(/^agent/, 'model'), next });
  }
  const key = from.env[chosen.model.keyFrom] ?? '';
  const withoutKey = (message: string): string => (key.length < KEY_LENGTH_MIN ? message : message.replaceAll(key, '[key]'));
  const failed = (why: string): Outcome<never> =>
    refuse({
      kind: 'refused',
      what: `the model ${name} failed: ${withoutKey(why)}`,
      next: 'say it again, or without the model: --model none',
    });
  const tools = Object.entries(TOOLS).map(([tool, input]) => [tool, { says: Reflect.get(input, 'description'), input }]);
  try {
    const answer = await askModelOnce(chosen.model, key, from.cwd, {
      instructions: INSTRUCTIONS,
      text,
      tools: Object.fromEntries(tools),
      timeoutMs: TIMEOUT_MS,
    });
    if (!answer.ok) return failed(answer.what);
    if (answer.finish === 'length' || answer.finish === 'content-filter') return failed('its answer was cut off');
    const calls = answer.calls.map(({ tool, input }) => ({ tool, input }));
    return { ok: true, value: { verb: 'say', text, calls, ...(calls.length === 0 ? { reason: withoutKey(answer.text) } : {}) } };
  } catch (error) {
    return failed(errorMessage(error));
  }
}
