/**
 * Reads `reproduce`, `candidates`, `require` and `evidence` from the command line and `skein.yaml`.
 * Flags take precedence.
 */
import type { AgentChoice, RunRequest } from '../types.ts';
import type { Outcome } from '../../../platform/index.ts';
import { CANDIDATES_MAX, EVIDENCE_DEPTHS, REQUIRED_LABELS } from '../contracts/evidence-options.ts';
import { type Overrides, usage } from './overrides.ts';
import type { SkeinFile } from './skein-file.ts';

// YAML 1.2 reads most of these words as text. They must not be run as the command of an agent.
const ON = /^(?:true|on|yes)$/i;
const OFF = /^(?:false|off|no|none)$/i;

export function isSwitchedOff(reproduce: boolean | string): boolean {
  return OFF.test(String(reproduce));
}

export function namesAgent(reproduce: boolean | string): boolean {
  return !isSwitchedOff(reproduce) && !ON.test(String(reproduce));
}

/**
 * Returns the settings that were given. Values that switch a setting off are kept, because the
 * request may be laid over a file that switches it on. `selectAgent` turns a value of `--agent`
 * into an agent.
 */
export function parseEvidenceOptions(
  flags: Overrides,
  file: SkeinFile,
  selectAgent: (spec: string) => AgentChoice,
): Outcome<Pick<RunRequest, 'reproduce' | 'candidates' | 'require' | 'evidence'>> {
  const count = flags.text('candidates');
  if (
    count !== null &&
    !(/^\d+$/.test(count) && Number(count) >= 1 && Number(count) <= CANDIDATES_MAX)
  ) {
    return usage(
      `--candidates is "${count}", which is not a whole number from 1 to ${CANDIDATES_MAX}`,
      'for example --candidates 3',
    );
  }
  const candidates = count === null ? file.candidates : Number(count);

  const labelText = flags.text('require') ?? file.require;
  const label = REQUIRED_LABELS.find((name) => name === labelText);
  if (labelText !== undefined && label === undefined) {
    return usage(
      `--require: "${labelText}" is not a label`,
      `use one of ${REQUIRED_LABELS.join(', ')}`,
    );
  }

  const depthText = flags.text('evidence') ?? file.evidence;
  const depth =
    depthText === false || depthText === 'false'
      ? 'off'
      : EVIDENCE_DEPTHS.find((name) => name === depthText);
  if (depthText !== undefined && depth === undefined) {
    return usage(
      `--evidence: "${depthText}" is not a level of evidence`,
      `use one of ${EVIDENCE_DEPTHS.join(', ')}`,
    );
  }

  const isDeclined = flags.on('no-reproduce');
  if (isDeclined && flags.text('reproduce') !== null) {
    return usage('--reproduce and --no-reproduce contradict each other', 'give one of them');
  }
  const reproduce = isDeclined ? 'off' : (flags.text('reproduce') ?? file.reproduce)?.toString();
  if (reproduce?.trim() === '') {
    return usage('reproduce names no agent', 'use true, false or an agent, such as codex');
  }
  return {
    ok: true,
    value: {
      ...(reproduce === undefined
        ? {}
        : {
            reproduce: namesAgent(reproduce) ? selectAgent(reproduce) : !isSwitchedOff(reproduce),
          }),
      ...(candidates === undefined ? {} : { candidates }),
      ...(label === undefined ? {} : { require: label }),
      ...(depth === undefined ? {} : { evidence: depth }),
    },
  };
}
