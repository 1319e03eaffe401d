/** The message that stands for an output which a sink could not publish. */
import { copyJson, getField, isPlainObject } from '../../../core/kernel/index.ts';
import { type Contract, defineContract, Type } from '../../../core/protocol/index.ts';

/**
 * An output that the broker of the sink named `sink` has refused. Without `output`, it reports a
 * gap.
 */
export interface RefusedOutputData {
  sink: string;
  problem: string;
  /** The schema admits `workId` without declaring it, and so keeps its released hash. */
  output?: { id: string; workId?: string; type: string; data: unknown; traceparent?: string };
  partitioner?: 'kafka' | 'legacy';
}

const plain: Contract<RefusedOutputData> = defineContract(
  'skein.event.refused-output.v1',
  Type.Object({
    sink: Type.String(),
    problem: Type.String(),
    output: Type.Optional(
      Type.Object({
        id: Type.String(),
        type: Type.String(),
        data: Type.Unknown(),
        traceparent: Type.Optional(Type.String()),
      }),
    ),
    partitioner: Type.Optional(Type.Union([Type.Literal('kafka'), Type.Literal('legacy')])),
  }),
);

/**
 * The limits on size and nesting apply to the output's data alone, so that the largest output fits.
 */
function parse(value: unknown, what: string = plain.type): RefusedOutputData {
  const output = getField(value, 'output');
  if (!isPlainObject(value) || !isPlainObject(output)) return plain.parse(value, what);
  const letter = plain.parse({ ...value, output: { ...output, data: null } }, what);
  return { ...letter, output: { ...letter.output!, data: copyJson(output['data'], what) } };
}

export const RefusedOutput: Contract<RefusedOutputData> = {
  ...plain,
  hash: plain.hash,
  parse,
  wrapsOutput: true,
};
