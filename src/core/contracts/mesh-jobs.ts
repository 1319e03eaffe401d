/**
 * Work that takes minutes and more: a program that is run for an agent, or a question to a person. Asked once and answered once, however long
 * it takes; never part of an operation of milliseconds. People are named, and seats of class F are theirs.
 */
import type { Static } from 'typebox';
import { type Contract, builtInContract, Type } from '../protocol/index.ts';
import { Agent } from './mesh-arrival.ts';
import { closed, Count, Key, Text, Time, Who, Word } from './words.ts';

const Capabilities = Type.Array(Word, { maxItems: 32 });
const Minute = Type.Integer({ minimum: 0, maximum: 1_440 });
/** Local time minus UTC, now: rooms know no time zones, and summers end. */
const Offset = Type.Integer({ minimum: -1_440, maximum: 1_440 });
const Day = Type.Integer({ minimum: 0, maximum: 6 });

const OnCall = Type.Object(
  {
    name: Word,
    agent: Agent,
    /** What this person may be asked for. */
    capabilities: Capabilities,
    /** Of these, where the answer is yes without asking. */
    consents: Capabilities,
    /** Days from Sunday, minutes of the local day; one that ends before it begins goes over midnight. None: off call. */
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
    capability: Word,
    /** Whose program does it; absent: a person is asked. */
    agent: Type.Optional(Agent),
    /** All who are on call are asked at once, not one after another. */
    everybody: Type.Optional(Type.Boolean()),
    /** Of the halt record: a halt of one of these ends it. */
    scopes: Type.Array(Key, { maxItems: 8 }),
    answer_by: Time,
    offset_min: Offset,
    by: Who,
  },
  closed,
);
export type Assign = Static<typeof Assign>;

const Answer = Type.Object({ job: Count, answer: Text, by: Word }, closed);
export type Answer = Static<typeof Answer>;
const Cancel = Type.Object({ job: Count }, closed);

export const OnCallIntent: Contract<OnCall> = builtInContract('mesh.intent.on-call.v1', OnCall);
export const AssignIntent: Contract<Assign> = builtInContract('mesh.intent.assign.v1', Assign);
export const AnswerIntent: Contract<Answer> = builtInContract('mesh.intent.answer.v1', Answer);
export const CancelIntent: Contract<Static<typeof Cancel>> = builtInContract('mesh.intent.cancel.v1', Cancel);
