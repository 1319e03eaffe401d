/**
 * Finds the ports of this machine at which an agent's own settings name a model server or a proxy.
 * Its sandbox reaches those without a grant. Only the user's settings are read, and nothing that an
 * agent can write.
 */
import { join, resolve } from 'node:path';
import type { work } from '../../contracts/index.ts';
import { readSettings } from '../../../../runtime/embedded/paths.ts';
import {
  localPorts,
  localPortsOfVariables,
} from '../../../../runtime/embedded/supervisor/network/local-addresses.ts';
import { type Preset, PRESETS } from './presets/preset-table.ts';
import { resolveStatePath } from './state-folders.ts';

type Env = Readonly<Record<string, string | undefined>>;

/** The application's addresses, such as `API_URL` or `ELASTICSEARCH_URL`, must not match. */
const MODEL_VARIABLE =
  /(?:^|_)(?:ANTHROPIC|CLAUDE|OPENAI|CODEX|GEMINI|GENAI|VERTEX|CODE_ASSIST|BEDROCK|AZURE_API|COPILOT|OPENROUTER|DEEPSEEK|MISTRAL|GROQ|AIDER|QWEN|OLLAMA|LM_?STUDIO|LLAMA|\w*LLM|MODELS?|AI|OTEL)(?:_|$)/;
/**
 * A key of a settings file, with its value. The `url` of an MCP server is left out, as it may lead
 * to the user's database.
 */
const MODEL_SETTING =
  /(?:base[_-]?url|api[_-]?base|proxy|endpoint|ollama_host)["']?\s*[:=]\s*["']?[^\s"']+/gi;
/** Servers whose usual port a program assumes, when it is given only their name. */
const USUAL_PORTS: readonly (readonly [RegExp, number])[] = [
  [/\bollama(?:\b|_chat)|(?:^|\s)--oss\b/, 11_434],
  [/\blm[_-]?studio\b/, 1234],
];

/**
 * `env` is the agent's environment. A user's script may start any program, so without a preset all
 * their settings count.
 */
export function modelServerPorts(
  { argv }: work.AgentSpec,
  preset: Preset | undefined,
  env: Env,
  repository: string,
): number[] {
  const files = (preset === undefined ? PRESETS : [preset]).flatMap((each) =>
    settingsFiles(each, env, repository),
  );
  const texts = [...files.map(readSettings), env.OPENCODE_CONFIG_CONTENT ?? ''];
  const settings = texts.map((text) => text.replaceAll(/^\s*(?:#|\/\/).*/gm, ''));

  const models = Object.entries(env).flatMap(([name, value]) =>
    name.endsWith('_MODEL') ? (value ?? '') : [],
  );
  const chosen = [
    ...argv,
    ...models,
    ...settings.flatMap((text) => text.match(/(?:model|provider)["']?\s*[:=].*/gi) ?? []),
  ];
  const usual = USUAL_PORTS.flatMap(([name, port]) =>
    chosen.some((text) => name.test(text)) ? port : [],
  );
  const addresses = [...argv, ...settings.flatMap((text) => text.match(MODEL_SETTING) ?? [])];
  return [
    ...usual,
    ...addresses.flatMap(localPorts),
    ...localPortsOfVariables(env, MODEL_VARIABLE),
  ];
}

function settingsFiles({ state, endpointFiles }: Preset, env: Env, repository: string): string[] {
  return endpointFiles.flatMap((path) => {
    if (path.startsWith('./')) return join(repository, path);
    if (path.startsWith('$')) {
      return env[path.slice(1)] ? resolve(repository, env[path.slice(1)]!) : [];
    }
    if (/^[~/]/.test(path)) return resolveStatePath({ paths: [path] }, env);
    const folders = state.filter(
      ({ preserved }) => preserved.includes(path) || preserved.includes('.'),
    );
    return folders.map((folder) => join(resolveStatePath(folder, env), path));
  });
}
