/** The message that stands for an output which a sink could not publish. */
import { type Contract, defineContract, Type } from '../../../core/protocol/index.ts';

/** An output that the broker of the sink named `sink` has refused. Without `output`, it reports a gap. */
export interface RefusedOutputData {
  sink: string;
  problem: string;
  output?: { id: string; type: string; data: unknown; traceparent?: string };
  partitioner?: 'kafka' | 'legacy';
}

export const RefusedOutput: Contract<RefusedOutputData> = defineContract(
  'skein.event.refused-output.v1',
  Type.Object({
    sink: Type.String(),
    problem: Type.String(),
    output: Type.Optional(
      Type.Object({ id: Type.String(), type: Type.String(), data: Type.Unknown(), traceparent: Type.Optional(Type.String()) }),
    ),
    partitioner: Type.Optional(Type.Union([Type.Literal('kafka'), Type.Literal('legacy')])),
  }),
);
