/**
 * The routes for the mesh of numbered agents that `skein mesh up` runs: its state, for the console's map and charts, and the
 * commands that stop or repair its work.
 */
import type { Static, TProperties, TSchema } from 'typebox';
import { unwrap } from '../../../platform/problem.ts';
import { callMesh, meshIsLive } from '../../../compat/mesh/index.ts';
import { findProjectRoot } from '../../../platform/index.ts';
import { Type } from '../../../core/protocol/index.ts';
import type { ApiContext } from '../context.ts';
import { type Route, route } from '../route.ts';

const Text = Type.String();
const Count = Type.Number();
const Flag = Type.Optional(Type.Boolean());
const Texts = Type.Array(Text);
const Counts = Type.Array(Count);
const orNull = <T extends TSchema>(schema: T) => Type.Union([schema, Type.Null()]);
/** An object schema that allows further fields. The schemas below list only those that the console uses. */
const openObject = <T extends TProperties>(fields: T) => Type.Object(fields, { additionalProperties: true });

/**
 * The mesh's last operation.
 * - `verb` is the command that started it, and `target` is its target time. `timed` is false if it had no target time.
 * - Of the `invited` agents, `inWindow` committed within `windowMs` of the target time.
 * - `offUs` has the quantiles of the commits' delay after the target time, in microseconds.
 * - `classes` groups the agents by latency class. `told` counts the instructions sent, and `tookMs` is the time to get ready.
 * Each of `dots` is one agent, with the times at which it was instructed (`toldMs`) and was ready (`readyMs`).
 */
const Operation = openObject({
  verb: Text,
  text: Text,
  target: Count,
  windowMs: Count,
  timed: Flag,
  invited: Count,
  inWindow: Count,
  arrival: Type.Array(Count, { description: 'Commits in each half millisecond, from 10 ms before the target time' }),
  offUs: orNull(openObject({ p50: Count, p99: Count })),
  classes: Type.Array(
    openObject({
      agentClass: Count,
      told: Count,
      tookMs: orNull(openObject({ p50: Count, p95: Count })),
      dots: Type.Array(openObject({ toldMs: Count, readyMs: orNull(Count) }), {
        description: 'A sample of agents, in milliseconds before the target time',
      }),
    }),
  ),
});

/**
 * The state of the mesh at the time `at`.
 * - `synthetic` means that the agents run none of the user's code.
 * - `openClusters` counts the clusters whose circuit breaker is open, and `underWay` lists the operations in progress.
 * - An incident is a failure at the place `where`, and `done` is the mesh's response to it.
 * - `asked` lists the jobs that wait for a person's answer.
 * - `moment` is a snapshot for the map: `cells` has one byte per agent in base64, and `counts` has the number of agents in each
 * state.
 */
const NumberedMesh = Type.Object(
  {
    at: Count,
    synthetic: Flag,
    status: openObject({
      agents: Count,
      active: Count,
      degraded: Count,
      offline: Count,
      quarantined: Count,
      mode: Text,
      frozen: Texts,
      restrictions: Texts,
      openClusters: Count,
      conflictsHour: Count,
      meanImpedanceMs: Count,
      underWay: Type.Array(openObject({ operation: Text, target: Count, ready: Count })),
    }),
    incidents: Type.Array(openObject({ at: Count, where: Text, agents: Count, done: Text })),
    asked: Type.Array(openObject({ job: Count, text: Text, asked: Texts })),
    moment: openObject({ cells: Text, clustersPerSector: Count, agentsPerCluster: Count, counts: Counts }),
    last: orNull(Operation),
  },
  { title: 'NumberedMesh', additionalProperties: true },
);
type NumberedMesh = Static<typeof NumberedMesh>;

export const MESH_ROUTES: readonly Route[] = [
  route({
    id: 'getMesh',
    method: 'GET',
    path: '/mesh',
    summary: 'Read the state of the standalone mesh',
    role: 'viewer',
    live: 500,
    response: Type.Object({
      mesh: Type.Union([NumberedMesh, Type.Null()], { description: 'Null while no standalone mesh runs' }),
    }),
    handle: async ({ context }) => ({ mesh: await liveMesh(context) }),
  }),
  route({
    id: 'commandMesh',
    method: 'POST',
    path: '/mesh/commands',
    summary: 'Heal or freeze a part of the standalone mesh, or give it a sentence, which may stop work but not resume it',
    role: 'operator',
    body: Type.Union([
      Type.Object({ command: Type.Enum(['heal', 'freeze']), target: Text, dryRun: Flag }, { additionalProperties: false }),
      Type.Object({ command: Type.Literal('say'), text: Text }, { additionalProperties: false }),
    ]),
    response: Type.Object({
      ok: Type.Boolean({ description: 'False if the mesh could not carry out the command' }),
      lines: Texts,
      next: Type.String({ description: 'A command to run next, or an empty string' }),
    }),
    async handle({ context, body }) {
      const request =
        body.command === 'say'
          ? { verb: body.command, text: body.text, tightens: true }
          : { verb: body.command, target: body.target, plan: body.dryRun ?? false };
      const { ok, says, next = '' } = unwrap(await callMesh(findProjectRoot(context.surface.cwd), request));
      return { ok, lines: says.map(({ text }) => text), next };
    },
  }),
];

async function liveMesh({ surface }: ApiContext): Promise<NumberedMesh | null> {
  const place = findProjectRoot(surface.cwd);
  const live = meshIsLive(place) ? await callMesh(place, { verb: 'live' }) : null;
  return live?.ok === true ? (live.value.data as NumberedMesh) : null;
}
