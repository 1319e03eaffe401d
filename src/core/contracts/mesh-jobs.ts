/**
 * Contracts for mesh jobs: long-running work that is either a program run for an agent or a question to a person. A job is
 * assigned once and answered once, outside the millisecond-scale mesh operations. People are known by name and occupy the agent
 * slots of class F.
 */
import type { Static } from 'typebox';
import { type Contract, builtInContract, Type } from '../protocol/index.ts';
import { Agent } from './mesh-arrival.ts';
import { closed, Count, Key, Text, Time, Identity, ShortText } from './field-schemas.ts';

const Capabilities = Type.Array(ShortText, { maxItems: 32 });
const Minute = Type.Integer({ minimum: 0, maximum: 1_440 });
/**
 * The current offset of local time from UTC, in minutes. The sender supplies it, because actors know no time zones or daylight
 * saving rules.
 */
const Offset = Type.Integer({ minimum: -1_440, maximum: 1_440 });
const Day = Type.Integer({ minimum: 0, maximum: 6 });

const OnCall = Type.Object(
  {
    name: ShortText,
    agent: Agent,
    /** The capabilities for which this person may be asked. */
    capabilities: Capabilities,
    /** The subset that the person has approved in advance, so that they need not be asked. */
    consents: Capabilities,
    /**
     * On-call hours. Days count from Sunday (0), and `from` and `to` are minutes of the local day. A window with `to` before
     * `from` spans midnight. An empty list means off call.
     */
    windows: Type.Array(Type.Object({ days: Type.Array(Day, { maxItems: 7 }), from: Minute, to: Minute }, closed), {
      maxItems: 16,
    }),
    offset_min: Offset,
  },
  closed,
);
export type OnCall = Static<typeof OnCall>;

const Assign = Type.Object(
  {
    text: Text,
    capability: ShortText,
    /** The agent whose program does the job. If absent, a person is asked. */
    agent: Type.Optional(Agent),
    /** Asks everyone on call at once instead of one after another. */
    everybody: Type.Optional(Type.Boolean()),
    /** Halt scopes. A halt of any of them ends the job. */
    scopes: Type.Array(Key, { maxItems: 8 }),
    answer_by: Time,
    offset_min: Offset,
    by: Identity,
  },
  closed,
);
export type Assign = Static<typeof Assign>;

const Answer = Type.Object({ job: Count, answer: Text, by: ShortText }, closed);
export type Answer = Static<typeof Answer>;
const Cancel = Type.Object({ job: Count }, closed);

export const OnCallIntent: Contract<OnCall> = builtInContract('mesh.intent.on-call.v1', OnCall);
export const AssignIntent: Contract<Assign> = builtInContract('mesh.intent.assign.v1', Assign);
export const AnswerIntent: Contract<Answer> = builtInContract('mesh.intent.answer.v1', Answer);
export const CancelIntent: Contract<Static<typeof Cancel>> = builtInContract('mesh.intent.cancel.v1', Cancel);
