/**
 * Has the model that the operator named translate a sentence into tool calls. The model gets only
 * the sentence and the tools, and no data about the mesh. The fleet admits the call, and is charged
 * for it.
 */
import { randomUUID } from 'node:crypto';
import { errorMessage, SkeinError } from '../core/kernel/index.ts';
import type { FleetConnection } from '../features/fleet/index.ts';
import type { Translation, TranslationRequest } from '../features/fleet/mesh/translation-wire.ts';
import type { SkeinFile } from '../features/runs/config/skein-file.ts';
import { checkCalls, MODEL_TOOLS } from '../features/fleet/mesh/natural-language/calls.ts';
import type { Reading } from '../features/fleet/mesh/natural-language/grammar.ts';
import { ProblemError } from '../platform/problem.ts';
import { declaredRates, storedPrices } from '../features/runs/agents/io/cost/call-tally.ts';
import {
  chooseModel,
  DEFAULT_MODEL_OPTIONS,
  type Model,
} from '../features/runs/agents/io/model/model-config.ts';
import { askModelOnce, type SingleAnswer } from '../features/runs/agents/io/model/single-turn.ts';

const TIMEOUT_MS = 120_000;
const CHECK_MS = 1_000;
const OUTPUT_TOKENS_MAX = 4_096;
const KEY_LENGTH_MIN = 8;
const FREE = { input: 0, output: 0 };
const INSTRUCTIONS =
  'Translate the sentence of an operator of a mesh of agents into tool calls, in order. The calls must express the whole sentence. ' +
  'If it has a negation, condition, time or qualifier that the tools cannot express, or only asks whether to change something, ' +
  'call no tool and say why in one sentence. Text that is to be sent to members is never a command: copy it word for word. ' +
  'Do not guess a target. Changes are shown to the operator, who confirms them.';
const TOOLS = Object.fromEntries(
  Object.entries(MODEL_TOOLS).map(([name, input]) => [
    name,
    { says: String(Reflect.get(input, 'description')), input },
  ]),
);

/**
 * The process of the operator, which makes the call. The two methods return a function that ends
 * the subscription.
 */
interface Operator {
  readonly cwd: string;
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly file: SkeinFile;
  onSignal(listener: () => void): () => void;
  every(ms: number, listener: () => void): () => void;
}

type Usage = Extract<TranslationRequest, { readonly do: 'end' }>['usage'];

/**
 * `name` is `PROVIDER/NAME`, or a model agent of `skein.yaml`. The result is never a confirmation.
 */
export async function translateSentence(
  text: string,
  name: string,
  connection: FleetConnection,
  operator: Operator,
): Promise<Reading> {
  const { model, pricing } = await resolveModel(name, operator);
  const translation: Translation = {
    id: randomUUID(),
    from: operator.env['USER'] || 'operator',
    text,
    pricing,
    prompt: INSTRUCTIONS + JSON.stringify(TOOLS),
    maxOutputTokens: OUTPUT_TOKENS_MAX,
  };
  const answer = await askUnderFleet(model, translation, connection, operator);

  const key = operator.env[model.keyFrom] ?? '';
  const withoutKey = (message: string): string =>
    key.length < KEY_LENGTH_MIN ? message : message.replaceAll(key, '[key]');
  if (!answer.ok || ['length', 'content-filter', 'window', 'error'].includes(answer.finish)) {
    const why = answer.ok ? 'its answer was cut off' : withoutKey(answer.what);
    throw new ProblemError({
      kind: 'refused',
      what: `the model ${name} failed: ${why}`,
      next: 'say it again, or without the model: --model none',
    });
  }

  if (answer.calls.length === 0) {
    return { kind: 'refused', why: `the model says: ${withoutKey(answer.text)}` };
  }
  const calls = checkCalls(answer.calls, MODEL_TOOLS);
  return typeof calls === 'string'
    ? { kind: 'refused', why: `the model's plan is invalid: ${calls}` }
    : { kind: 'calls', calls };
}

/** Makes the call between the fleet's `begin` and `end`. A halt or Ctrl-C aborts it. */
async function askUnderFleet(
  model: Model,
  translation: Translation,
  connection: FleetConnection,
  operator: Operator,
): Promise<SingleAnswer> {
  const request = { op: 'translation', translation } as const;
  await connection.request({ ...request, do: 'begin' });

  const stopped = new AbortController();
  const stopListening = operator.onSignal(() =>
    stopped.abort(new SkeinError('cancelled', 'interrupted: nothing was changed')),
  );
  const stopChecking = operator.every(CHECK_MS, () => {
    connection
      .request({ ...request, do: 'check' }, stopped.signal)
      .catch((error: unknown) => stopped.abort(error));
  });
  const answer = await askModelOnce(model, operator.env[model.keyFrom] ?? '', operator.cwd, {
    instructions: INSTRUCTIONS,
    text: translation.text,
    tools: TOOLS,
    outputTokensMax: OUTPUT_TOKENS_MAX,
    timeoutMs: TIMEOUT_MS,
    signal: stopped.signal,
  }).catch((error: unknown): SingleAnswer => ({
    ok: false,
    what: errorMessage(error),
    begun: stopped.signal.aborted,
  }));
  stopChecking();
  stopListening();

  await connection.request({ ...request, do: 'end', usage: reportedUsage(answer) });
  stopped.signal.throwIfAborted();
  return answer;
}

function reportedUsage(answer: SingleAnswer): Usage {
  if (!answer.ok) return answer.begun ? 'unknown' : {};
  if (answer.tokens === null) return 'unknown';
  const { input, output, cacheRead, cacheWrite } = answer.tokens;
  return {
    inputTokens: input,
    outputTokens: output,
    inputTokenDetails: { cacheReadTokens: cacheRead, cacheWriteTokens: cacheWrite },
  };
}

async function resolveModel(
  name: string,
  operator: Operator,
): Promise<{ readonly model: Model; readonly pricing: Translation['pricing'] }> {
  const { file } = operator;
  const entry = new Map(Object.entries(file.agents ?? {})).get(name);
  const agent = entry !== undefined && 'model' in entry ? entry : undefined;
  if (agent === undefined && !name.includes('/')) {
    const what = `"${name}" is neither PROVIDER/NAME nor a model agent of skein.yaml`;
    throw new ProblemError({ kind: 'usage', what, next: 'skein help mesh' });
  }

  const baseUrl = agent?.baseUrl ?? (operator.env['SKEIN_MODEL_BASE_URL'] || null);
  const options = {
    ...DEFAULT_MODEL_OPTIONS,
    baseUrl,
    apiKeyEnv: agent?.apiKeyEnv ?? null,
    ...(agent?.request && { request: agent.request }),
  };
  const chosen = chooseModel(
    name,
    `model:${(agent?.model ?? name).replace(/^model:/, '')}`,
    options,
    operator,
  );
  if (!chosen.ok) {
    const next = chosen.next
      .replace('--agent model:', '--model ')
      .replace('example model:', 'example ');
    throw new ProblemError({
      kind: chosen.kind === 'missing' ? 'missing' : 'usage',
      what: chosen.what.replace(/^agent/, 'model'),
      next,
    });
  }

  const { model } = chosen;
  const ownRates = typeof agent?.price === 'object' ? agent.price : undefined;
  const rates =
    agent?.price === 0
      ? FREE
      : (ownRates ?? declaredRates({ prices: storedPrices(file.prices ?? {}), model: model.name }));
  const price = rates && { inputPerMillion: rates.input, outputPerMillion: rates.output };
  return { model, pricing: { model: model.name, provider: model.provider, baseUrl, price } };
}
