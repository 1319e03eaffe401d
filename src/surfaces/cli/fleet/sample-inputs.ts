/**
 * The inputs of `skein simulate` and `skein soak`: read from a file, or generated from the fleet's
 * contracts.
 */
import { readText } from '../../shared/text-file.ts';
import type { FleetDefinition } from '../../../features/fleet/index.ts';
import { generateInputs, type SimulatedInput } from '../../../features/fleet/testing/compare.ts';
import { parseExactJson } from '../../../core/kernel/exact-json.ts';
import { errorMessage } from '../../../core/kernel/index.ts';
import type { Outcome } from '../../../platform/index.ts';
import { refuse } from '../../../platform/problem.ts';

interface InputSource {
  readonly command: string;
  /** The input file. If it is null, `count` inputs are generated. */
  readonly path: string | null;
  readonly count: number;
  /**
   * Fills in a line's placeholders, only for validation. The returned input keeps its placeholders.
   */
  readonly fill?: (data: unknown) => unknown;
}

export async function sampleInputs(
  definition: FleetDefinition,
  source: InputSource,
): Promise<Outcome<readonly SimulatedInput[]>> {
  return source.path === null
    ? generated(definition, source.count)
    : readInputs(definition, source.path, source);
}

function generated(definition: FleetDefinition, count: number): Outcome<readonly SimulatedInput[]> {
  const inputs = generateInputs(definition, count);
  if (inputs.length > 0) return { ok: true, value: inputs };
  return refuse({
    kind: 'usage',
    what: `no input for the fleet ${definition.name} can be generated from its contracts`,

    next: 'give some with --input FILE',
  });
}

/**
 * One `{ "type": ..., "data": ... }` per line. The type may be left out if the fleet accepts only
 * one.
 */
function readInputs(
  { inputs, offers }: FleetDefinition,
  path: string,
  { command, fill }: InputSource,
): Outcome<readonly SimulatedInput[]> {
  let text: string;
  try {
    text = readText(path);
  } catch (error) {
    return refuse({
      kind: 'missing',
      what: `cannot read ${path}: ${errorMessage(error)}`,
      next: `skein help ${command}`,
    });
  }
  const accepted = [...inputs, ...offers];
  const found: SimulatedInput[] = [];
  for (const [index, line] of text.split('\n').entries()) {
    if (line.trim() === '') continue;
    try {
      const { type, data } = parseExactJson(line) as {
        readonly type?: unknown;
        readonly data?: unknown;
      };
      const contract =
        type === undefined && inputs.length === 1
          ? inputs[0]
          : accepted.find((one) => one.type === type || one.name === type);
      if (contract === undefined) {
        throw new Error(`"type" must be one of ${accepted.map((one) => one.type).join(', ')}`);
      }
      const parsed = contract.parse(fill === undefined ? data : fill(data));
      found.push({ contract, data: fill === undefined ? parsed : data });
    } catch (error) {
      return refuse({
        kind: 'usage',
        what: `${path}:${index + 1}: ${errorMessage(error)}`,
        next: 'write one {"type": ..., "data": ...} per line',
      });
    }
  }
  return found.length > 0
    ? { ok: true, value: found }
    : refuse({ kind: 'usage', what: `${path} has no inputs`, next: `skein help ${command}` });
}
