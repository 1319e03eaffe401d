/**
 * Looks up presets, the agent programs that Skein knows by name. To add one, declare its name and
 * output format in features/runs/contracts/run-options.ts, write its file in programs/, and list it
 * here.
 */
import { basename } from 'node:path';
import type { work } from '../../../contracts/index.ts';
import { PRESET_FORMATS, PRESET_NAMES, type PresetName } from '../../../contracts/run-options.ts';
import type { PresetTraits } from './traits.ts';
import { acpPresetName } from '../acp/known-agents.ts';
import { aider } from './programs/aider.ts';
import { claude } from './programs/claude.ts';
import { codex } from './programs/codex.ts';
import { copilot } from './programs/copilot.ts';
import { gemini } from './programs/gemini.ts';
import { opencode } from './programs/opencode.ts';
import { pi } from './programs/pi.ts';
import { qwen } from './programs/qwen.ts';

export interface Preset extends PresetTraits {
  readonly name: string;
  /** The name of the program's output format, which a run stores. */
  readonly usage: (typeof PRESET_FORMATS)[PresetName];
}

const PROGRAMS: Readonly<Record<PresetName, PresetTraits>> = {
  claude,
  codex,
  gemini,
  opencode,
  aider,
  copilot,
  qwen,
  pi,
};

export const PRESETS: readonly Preset[] = PRESET_NAMES.map((name) => ({
  name,
  usage: PRESET_FORMATS[name],
  ...PROGRAMS[name],
}));

export function findPreset(name: string): Preset | undefined {
  return PRESETS.find((row) => row.name === name);
}

/**
 * Returns the preset whose variables and state folders an agent uses: its own, or that of the
 * program in an `acp:` command.
 */
export function presetForAgent({
  kind,
  argv,
}: Pick<work.AgentSpec, 'kind' | 'argv'>): Preset | undefined {
  return kind === 'preset'
    ? findPreset(basename(argv[0]!))
    : kind === 'acp'
      ? findPreset(acpPresetName(argv) ?? '')
      : undefined;
}

/**
 * Returns the preset whose program a user's shell command starts, as in `claude -p {prompt}`. The
 * program still needs its login when it is started that way.
 */
export function presetInShellCommand({
  kind,
  argv,
}: Pick<work.AgentSpec, 'kind' | 'argv'>): Preset | undefined {
  if (kind !== 'shell') return undefined;
  const commands = (argv[2] ?? '').matchAll(
    /(?:^|[;&|(\n])\s*(?:(?:exec|env|timeout \S+|\w+=\S*)\s+)*([^\s;&|()]+)/g,
  );
  return [...commands]
    .map(([, program]) => findPreset(basename(program!)))
    .find((preset) => preset !== undefined);
}
