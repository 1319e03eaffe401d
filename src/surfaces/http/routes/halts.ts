/** Listing, planning, ordering and lifting halts. */
import { type HaltReport, haltsIn, onBehalfOf, type Outcome, resumeHalt, type ResumeReport } from '../../../platform/index.ts';
import { isHaltScope, Type } from '../../../core/protocol/index.ts';
import { iso } from '../../shared/summary.ts';
import type { ApiContext } from '../context.ts';
import { ApiError } from '../errors.ts';
import { Page, PAGE, paginate } from '../pagination.ts';
import { type Route, route } from '../route.ts';
import { unwrapSigned } from './halts-key.ts';
import { HaltPlan, participantName, planHalt } from './halts-plan.ts';
import { clusterHalts, Halt, HALTS, LEVELS, readHalts } from './halts-state.ts';
import { Reading, Texts, Unreadable } from './inbox-sources.ts';

const VERBS = { FROZEN: 'freeze', REDUCING: 'reduce', HALTED: 'halt' } as const;
const Text = Type.String();
const Scope = Type.Optional(
  Type.String({
    default: 'global',
    description: '`global`, `host/flow/FLEET`, `agent/FLEET:AGENT`, `run/7`, or another halt scope',
  }),
);
const Reason = Type.Optional(Type.String({ maxLength: 500 }));

/** The document of `skein halt`. */
interface Ordered extends HaltReport {
  readonly everybody: boolean;
  readonly cluster?: { readonly reached: boolean; readonly error?: string };
}

export const HALT_ROUTES: readonly Route[] = [
  route({
    id: 'listHalts',
    method: 'GET',
    path: '/halts',
    summary: 'List the active halts, most severe first',
    role: 'viewer',
    live: 1000,
    query: Type.Object(PAGE),
    response: Type.Object({ ...Page(Halt).properties, total: Type.Integer(), unreadable: Unreadable }),
    async handle({ context, query }) {
      const { items, unreadable } = await HALTS.read(context);
      const page = paginate(items, query, ({ level, at, id, cluster }) => [LEVELS.indexOf(level), at ?? '', id, Number(cluster)]);
      return { ...page, total: items.length, unreadable };
    },
  }),
  route({
    id: 'planHalt',
    method: 'GET',
    path: '/halts/plan',
    summary: 'Describe what a halt would reach, without halting',
    role: 'viewer',
    query: Type.Object({ scope: Scope }),
    response: HaltPlan,
    handle: ({ context, query }) => planHalt(context, checkedScope(query.scope)),
  }),
  route({
    id: 'halt',
    method: 'POST',
    path: '/halts',
    summary: 'Halt work, and wait up to five seconds for the acknowledgements',
    role: 'operator',
    body: Type.Object(
      { scope: Scope, level: Type.Optional(Type.Enum(['FROZEN', 'REDUCING', 'HALTED'], { default: 'HALTED' })), reason: Reason },
      { additionalProperties: false },
    ),
    statuses: [201],
    response: Type.Object({
      id: Text,
      cluster: Type.Boolean(),
      scope: Text,
      level: Halt.properties.level,
      by: Text,
      everybody: Type.Boolean({ description: 'Whether all have acknowledged and nothing is left running' }),
      answers: Type.Array(
        Type.Object({ name: Text, state: Type.Enum(['acknowledged', 'silent']), stopped: Texts, left: Texts, detail: Text }),
      ),
      warnings: Type.Array(Text, { description: 'What the halt did not reach' }),
    }),
    async handle({ context, person, body }) {
      // No reason may stop a halt: a flag cannot be empty, and an argument cannot hold a NUL.
      const reason = (body.reason ?? '').replaceAll('\0', ' ').trim();
      const args = [
        VERBS[body.level ?? 'HALTED'],
        ...(reason === '' ? [] : [`--reason=${reason}`]),
        '--',
        checkedScope(body.scope),
      ];
      const report = await HALTS.change(context, () => context.command<Ordered>(person, args));
      const { id, scope, level, by, everybody } = report;
      const answers = report.answers.map(({ who, host, acknowledged, stopped, left, detail }) => {
        const state = acknowledged ? ('acknowledged' as const) : ('silent' as const);
        return { name: host ?? participantName(who), state, stopped, left: acknowledged ? left : [], detail };
      });
      return {
        id,
        cluster: report.cluster?.reached === true,
        scope,
        level,
        by,
        everybody,
        answers,
        warnings: warningsOf(report),
      };
    },
  }),
  route({
    id: 'resumeHalt',
    method: 'POST',
    path: '/halts/:halt/resume',
    summary: 'Confirm the end of a halt',
    role: 'approver',
    params: Type.Object({ halt: Type.String({ description: 'The id, with or without `halt/`' }) }),
    body: Type.Object(
      { reason: Reason, cluster: Type.Optional(Type.Boolean({ description: 'Needed only if two halts have this id' })) },
      { additionalProperties: false },
    ),
    response: Type.Object({
      id: Text,
      scope: Text,
      over: Type.Boolean({ description: 'False while other operators have yet to confirm' }),
      confirmed: Texts,
      needs: Type.Integer(),
      until: Type.Union([Text, Type.Null()], { description: 'When the first confirmation expires' }),
      still: Type.Array(Text, { description: 'The ids of other halts that cover the scope' }),
    }),
    async handle({ context, person, params, body }) {
      const id = params.halt.startsWith('halt/') ? params.halt : `halt/${params.halt}`;
      const resumed = await HALTS.change(context, () => resume(context, id, body, person.name));
      const { scope, over, confirmed, needs, until, still } = unwrapSigned(resumed);
      return { id, scope, over, confirmed, needs, until: until === null ? null : iso(until), still: still.map((one) => one.id) };
    },
  }),
];

function checkedScope(scope = 'global'): string {
  if (isHaltScope(scope)) return scope;
  throw new ApiError(
    422,
    'invalid-request',
    `"${scope}" is not a halt scope: use global, host/flow/FLEET, agent/FLEET:AGENT or run/N`,
  );
}

function warningsOf({ id, scope, reason, cluster, unknown, unreached = [], elsewhere = [] }: Ordered): string[] {
  return [
    ...(id === 'halt/pending' ? [`everything is halted, but the order could not be recorded: ${reason}`] : []),
    ...(cluster?.reached === false
      ? [`the cluster was not reached, so this halt holds only in this state directory: ${cluster.error}`]
      : []),
    ...(unknown === undefined
      ? []
      : [`nothing that is running matches ${scope}; the halt still applies to anything that starts`]),
    ...[...unreached, ...elsewhere].map((name) => `not stopped: ${name}; run skein halt there`),
  ];
}

async function resume(
  context: ApiContext,
  id: string,
  { reason = '', cluster }: { readonly reason?: string; readonly cluster?: boolean },
  person: string,
): Promise<Outcome<ResumeReport>> {
  const reading = new Reading<Halt>();
  await readHalts(context, reading);
  const [halt, other] = reading.items.filter((one) => one.id === id && one.cluster === (cluster ?? one.cluster));
  if (halt === undefined || (cluster === undefined && reading.unreadable.length > 0))
    throw reading.missing(404, 'not-found', `${id} is not an active halt`);
  if (other !== undefined)
    throw new ApiError(409, 'ambiguous', `both the cluster and the state directory have a ${id}: set "cluster" to true or false`);
  if (!halt.cluster) return haltsIn(context.home, person).resume(id, reason.toWellFormed(), null);
  const { log, signer } = await clusterHalts(context, (await context.cluster())!);
  return log.change((record) => resumeHalt(record, onBehalfOf(signer, person), id, reason.toWellFormed()));
}
