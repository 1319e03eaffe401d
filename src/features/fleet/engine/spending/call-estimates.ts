/**
 * Estimates the usage of a model call before it starts: a ceiling to reserve, and what to charge if
 * the call is interrupted. A prompt's length says little until the model has reported its usage
 * once, so each agent remembers what its models report. For its first call, it takes what the
 * process has seen of the same model, endpoint and options.
 */
import { sha256Hex } from '../../../../core/kernel/index.ts';
import type { CallEstimate } from '../core/limits/budgets.ts';
import { modelSpend, type ModelUsage, spendDetails } from '../definition/usage.ts';

const CHARS_PER_TOKEN = 4;
const BYTES_PER_TOKEN_MIN = 2;
/** A common context window. It stands for input that cannot be measured. */
const UNKNOWN_INPUT_TOKENS = 200_000;
/** For a call without an output cap. */
const OUTPUT_TOKENS_MAX = 16_384;
/** A higher cap stands for none, and would make sums of reservations inexact. */
const OUTPUT_CAP_MAX = 1_000_000;
/** The expected answer of a model that has given none yet. */
const FIRST_OUTPUT_TOKENS = 4_096;
/**
 * The weight of the latest call in an average, and the share by which a peak decays with each call.
 */
const AVERAGE_WEIGHT = 0.2;
const PEAK_DECAY = 0.01;
const MODELS_MAX = 1_000;
/** The types of the parts and tools, in either SDK, whose tokens are not in the prompt's text. */
const UNMEASURED_TYPE = /^(?:(?:input_)?(?:file|image|audio)(?:-\w+)?|provider|hosted_tool)$/;

export type EstimatedCall = Parameters<typeof modelSpend>[1] & {
  readonly model: string;
  readonly imageCount?: number;
  readonly pricePerImage?: number | undefined;
  /** The messages and tools, or the values to embed. */
  readonly prompt: unknown;
  readonly maxOutputTokens?: number | undefined;
  /**
   * The settings that can make a provider add input, such as a stored prompt. Without them, the
   * call is like no other agent's.
   */
  readonly providerSettings?: readonly unknown[] | undefined;
};

interface Trend {
  readonly average: number;
  readonly peak: number;
}

/**
 * `extraInput` is the reported input beyond what the prompt's length suggests. `baseUrl` is where
 * the last call went.
 */
type History = Readonly<Record<'extraInput' | 'output', Trend>> & Pick<EstimatedCall, 'baseUrl'>;

interface PromptSize {
  readonly tokens: number;
  readonly tokensMax: number;
  readonly isMeasured: boolean;
}

const histories = new WeakMap<object, Map<string, History>>();
const processHistories = new Map<string, History>();

export class CallEstimator {
  readonly #histories: Map<string, History>;
  readonly #call: EstimatedCall;
  #size: PromptSize | undefined;

  /** `runtime` is the `ctx.runtime` of the calling agent. */
  constructor(runtime: object, call: EstimatedCall) {
    this.#histories = histories.get(runtime) ?? new Map<string, History>();
    histories.set(runtime, this.#histories);
    this.#call = call;
  }

  estimate(): CallEstimate {
    const { imageCount = 0, pricePerImage = 0 } = this.#call;
    const { tokensMax, isMeasured } = this.#measure();
    const history =
      this.#histories.get(this.#key) ?? processHistories.get(this.#processKey() ?? '');
    const extraInput = Math.max(
      history?.extraInput.peak ?? 0,
      history !== undefined && isMeasured ? 0 : UNKNOWN_INPUT_TOKENS,
    );
    const pricing = { ...this.#call, baseUrl: this.#call.baseUrl ?? history?.baseUrl };
    const price = (input: number, output: number): ReturnType<typeof modelSpend> =>
      modelSpend(
        { inputTokens: Math.round(input), outputTokens: Math.round(output) },
        pricing,
        true,
      );
    const ceiling = price(
      tokensMax + extraInput,
      Math.max(this.#outputCap, history?.output.peak ?? 0),
    );
    const { inputTokens, outputTokens } = this.typicalUsage();
    const expected = price(inputTokens, outputTokens);
    const imagesUsd = imageCount * pricePerImage;
    return {
      ceiling: { tokens: ceiling.tokens, usd: ceiling.usd + imagesUsd },
      expected: { tokens: expected.tokens, usd: expected.usd + imagesUsd },
      details: spendDetails(null, expected, expected),
    };
  }

  /** The usage of a call whose answer is unknown: its prompt, and the model's average answer. */
  typicalUsage(): { readonly inputTokens: number; readonly outputTokens: number } {
    const average = this.#histories.get(this.#key)?.output.average ?? FIRST_OUTPUT_TOKENS;
    return {
      inputTokens: this.usage(0).inputTokens,
      outputTokens: Math.round(Math.min(this.#outputCap, average)),
    };
  }

  /** The usage of a call that has reported none, and has written this many characters. */
  usage(outputChars: number): { readonly inputTokens: number; readonly outputTokens: number } {
    const extraInput = Math.round(this.#histories.get(this.#key)?.extraInput.average ?? 0);
    return {
      inputTokens: this.#measure().tokens + extraInput,
      outputTokens: Math.ceil(outputChars / CHARS_PER_TOKEN),
    };
  }

  /**
   * Notes the usage of the finished call. It does nothing unless the call was estimated, which
   * spares a fleet without a budget.
   */
  learn(
    { inputTokens = 0, outputTokens = 0, totalTokens = 0 }: ModelUsage,
    baseUrl?: EstimatedCall['baseUrl'],
  ): void {
    if (this.#size === undefined) return;
    const extraInput = Math.max(0, inputTokens - this.#size.tokens);
    const output = Math.max(outputTokens, totalTokens - inputTokens);
    const add = (known: Map<string, History>, key: string): void => {
      const before = known.get(key);
      if (before === undefined && known.size >= MODELS_MAX) known.clear();
      known.set(key, {
        extraInput: addToTrend(before?.extraInput, extraInput),
        output: addToTrend(before?.output, output),
        baseUrl,
      });
    };
    add(this.#histories, this.#key);

    const processKey = this.#processKey();
    if (processKey !== undefined) add(processHistories, processKey);
  }

  /** It is a hash, because the settings may have credentials. */
  #processKey(): string | undefined {
    const { provider, baseUrl, model, providerSettings } = this.#call;
    if (providerSettings === undefined || baseUrl == null || !this.#measure().isMeasured) {
      return undefined;
    }
    try {
      return sha256Hex(JSON.stringify([provider, baseUrl, model, providerSettings]));
    } catch {
      return undefined; // the settings are no JSON
    }
  }

  get #outputCap(): number {
    const { maxOutputTokens: given } = this.#call;
    return given !== undefined && given >= 0 ? Math.min(given, OUTPUT_CAP_MAX) : OUTPUT_TOKENS_MAX;
  }

  /** Calls with files say nothing about those without. */
  get #key(): string {
    return `${this.#measure().isMeasured} ${this.#call.model}`;
  }

  #measure(): PromptSize {
    return (this.#size ??= measurePrompt(this.#call.prompt));
  }
}

function measurePrompt(prompt: unknown): PromptSize {
  let isMeasured = true;
  const withoutFiles = (_key: string, value: unknown): unknown => {
    if (typeof value === 'bigint') return String(value);
    const type = (value as { readonly type?: unknown } | null | undefined)?.type;
    if (typeof type !== 'string' || !UNMEASURED_TYPE.test(type)) return value;
    isMeasured = false;
    return undefined;
  };
  let text = '';
  try {
    text = JSON.stringify(prompt, withoutFiles) ?? '';
  } catch {
    isMeasured = false; // a circular prompt must not fail the call here
  }
  const tokensMax = Math.ceil(Buffer.byteLength(text) / BYTES_PER_TOKEN_MIN);
  return { tokens: Math.ceil(text.length / CHARS_PER_TOKEN), tokensMax, isMeasured };
}

function addToTrend(trend: Trend | undefined, tokens: number): Trend {
  const { average = tokens, peak = 0 } = trend ?? {};
  return {
    average: average + (tokens - average) * AVERAGE_WEIGHT,
    peak: Math.max(tokens, peak * (1 - PEAK_DECAY)),
  };
}
