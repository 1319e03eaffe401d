/**
 * `Health`: the kind of entity in which a fleet's agents report on components and their
 * dependencies.
 */
import { checkArgument, is } from '../../../core/kernel/index.ts';
import { Type } from '../../../core/protocol/index.ts';
import { entity } from './entity.ts';
import type { Entity, EntitySnapshot } from './entity-types.ts';
import {
  HEALTH_KIND,
  HEALTH_STATUSES,
  type HealthNode,
  type HealthReport,
  rollUpHealth,
} from './health-graph.ts';

/** A handler's context, an open fleet, or a client of one. */
export interface HealthReader {
  call(
    contract: Entity<HealthReport>['Delta'],
    data: { entity: string },
  ): Promise<EntitySnapshot<HealthReport>>;
}

/** The type of `Health`. */
export interface HealthGraph extends Entity<HealthReport> {
  /**
   * Returns the component's health, which is the worst among itself and all that it depends on. It
   * makes one call for each of those, so a replayed handler gets the same answer.
   */
  check(reader: HealthReader, id: string): Promise<HealthNode>;
}

const Report = Type.Object(
  {
    status: Type.Optional(Type.Enum([...HEALTH_STATUSES])),
    dependsOn: Type.Optional(Type.Array(Type.String({ minLength: 1 }))),
  },
  { additionalProperties: true },
);

/**
 * The health graph: an entity for each component, with its `status` and the components that it
 * `dependsOn`. List it among the fleet's `agents`. `skein shards status` shows the whole graph.
 *
 * @example
 * await Health.publish(ctx, 'checkout', { status: 'healthy', dependsOn: ['database'] });
 * await Health.publish(ctx, 'database', { status: 'down' });
 * const { status, causes } = await Health.check(ctx, 'checkout'); // 'down', ['database']
 */
export const Health: HealthGraph = {
  ...(entity(HEALTH_KIND, Report) as unknown as Entity<HealthReport>),

  async check(reader, id) {
    checkArgument('Health.check', 'id', id, is.text);
    const reports = new Map<string, HealthReport | null>([[id, null]]);
    for (const [component] of reports) {
      const { value } = await reader.call(Health.Delta, { entity: component });
      reports.set(component, value);
      for (const next of value?.dependsOn ?? []) if (!reports.has(next)) reports.set(next, null);
    }
    return rollUpHealth(id, reports);
  },
};
