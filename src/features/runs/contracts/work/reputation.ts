/**
 * What a run's agent declares about itself (its *card*), and its reputation from earlier runs (its
 * *standing*). All numbers are integers.
 */
import type { Static } from 'typebox';
import { Type } from '../../../../core/protocol/schemas/schema.ts';
import { closed, Count, Name } from './fields.ts';

/**
 * A label that the user chooses, such as `typescript` or `db/migrations`. Lower case, and compared
 * exactly.
 */
export const Capability = Type.String({ pattern: '^[a-z0-9][a-z0-9+#._/-]{0,63}$' });
export const CAPABILITIES_MAX = 64;

/** An agent's declared capabilities. Its price is not here, but in the agent's `attemptPrice`. */
export const AgentCard = Type.Object(
  {
    capabilities: Type.Array(Capability, { maxItems: CAPABILITIES_MAX }),
    description: Type.Optional(Type.String({ minLength: 1, maxLength: 500 })),
  },
  closed,
);
export type AgentCard = Static<typeof AgentCard>;

const Thousandths = Type.Integer({ minimum: 0, maximum: 1000 });
/**
 * Counts of successes and failures (from first attempts and reverts) that decay with age. They are
 * in thousandths, so a result from today adds 1000.
 */
const tally = { successes: Count, failures: Count };

/**
 * An agent's reputation when a session starts. It leaves out the run's own attempts, which the run
 * has in its records.
 */
export const AgentStanding = Type.Object(
  {
    ...tally,
    /** The same counts over the tasks that required a capability. */
    capabilities: Type.Array(Type.Object({ name: Capability, ...tally }, closed), {
      maxItems: CAPABILITIES_MAX,
    }),
    /**
     * The mean cost of an attempt in millionths of the currency unit, or null if no attempt has a
     * known cost.
     */
    meanCost: Type.Union([Count, Type.Null()]),
    /** Changes that were accepted and were not reverted. Not decayed. */
    landed: Count,
    /** Changes that were accepted and were reverted. Not decayed. */
    reverted: Count,
    /**
     * The agent's EigenTrust score, which is computed from how other agents rate it. 500 is
     * neutral.
     */
    trust: Thousandths,
    /** The overall reputation. 500 for an agent without results. */
    score: Thousandths,
  },
  closed,
);
export type AgentStanding = Static<typeof AgentStanding>;

/** The standing of an agent without history, and what a missing standing means. */
export const NEW_STANDING: AgentStanding = {
  successes: 0,
  failures: 0,
  capabilities: [],
  meanCost: null,
  landed: 0,
  reverted: 0,
  trust: 500,
  score: 500,
};

export const Standings = Type.Array(Type.Object({ agent: Name, standing: AgentStanding }, closed), {
  maxItems: 64,
});
export type Standings = Static<typeof Standings>;
