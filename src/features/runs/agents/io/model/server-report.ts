/** Probes a model agent's server, and words the result for the plan and for `skein doctor`. */
import { probeServer, type ServerFacts } from '../../../../../platform/llm/server-probe.ts';
import { type Model, OPENAI_COMPATIBLE } from './model-config.ts';

export interface ServerReport {
  readonly state: 'fit' | 'less' | 'missing';
  readonly what: string;
  /** The remedy, or '' if none is needed. */
  readonly next: string;
}

const WINDOW_MIN = 3_072; // the instructions, the tools and a reply take two thirds of this
const WINDOW_ADVISED = 16_384;
const WINDOW_SETTINGS: Readonly<Record<ServerFacts['kind'], string>> = {
  'llama.cpp': '--ctx-size 32768 for each --parallel slot',
  Ollama: 'OLLAMA_CONTEXT_LENGTH=32768',
  vLLM: '--max-model-len 32768',
  'LM Studio': 'lms load MODEL --context-length 32768',
};

/** Returns the model unchanged if its server reports nothing. */
export async function withServerFacts(model: Model, key: string = ''): Promise<Model> {
  if (model.provider !== OPENAI_COMPATIBLE || model.baseUrl === null) return model;
  const server = await probeServer(model.baseUrl, model.name, key && `Bearer ${key}`);
  return server === null ? model : { ...model, server };
}

export function reportServer({ server, context }: Model): ServerReport | null {
  if (server === undefined) return null;
  const { kind, window, hasTools, slots } = server;
  const facts = [
    window === undefined ? 'window not reported' : `a window of ${window} tokens`,
    ...(slots === undefined ? [] : [slots === 1 ? '1 slot' : `${slots} slots`]),
    ...(hasTools === undefined
      ? []
      : [hasTools ? 'native tool calls' : 'tool calls through JSON-schema output']),
  ];
  const what = `${kind}, ${facts.join(', ')}`;
  const next = windowRemedy(server);

  const explicit = context?.window;
  if (window === undefined || window >= (explicit ?? WINDOW_ADVISED)) {
    return { state: 'fit', what, next: '' };
  }
  if (explicit !== undefined) {
    return { state: 'less', what: `${what}; context.window is larger, at ${explicit}`, next };
  }
  if (window < WINDOW_MIN) {
    return { state: 'missing', what: `${what}; a task needs at least ${WINDOW_MIN} tokens`, next };
  }
  return { state: 'less', what: `${what}; only small tasks and files fit`, next };
}

export function windowRemedy({ kind }: ServerFacts): string {
  return `start ${kind} with ${WINDOW_SETTINGS[kind]}, and a model that supports it`;
}
