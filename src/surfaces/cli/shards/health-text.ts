/** Renders the health graphs of fleets, for `skein shards status`. */
import type { FleetShardsReading } from '../../../operations/fleet-shards.ts';
import { type Cell, clean, type Style, table } from '../../shared/terminal.ts';

export function healthLines(health: FleetShardsReading['health'], style: Style): string[] {
  const rows = health.map(({ fleet, id, status, causes, dependsOn }): Cell[] => {
    const others = causes.filter((cause) => cause !== id);
    let why = dependsOn.length > 0 ? `depends on ${dependsOn.join(', ')}` : '';
    if (others.length > 0) why = `because of ${others.join(', ')}`;
    const tone = status === 'degraded' || status === 'down' ? 'alarm' : 'plain';
    return [
      { text: clean(`${fleet}/${id}`) },
      { text: status, tone },
      { text: clean(why), tone: 'dim' },
    ];
  });
  const head = ['fleet/component', 'health'].map((text): Cell => ({ text, tone: 'dim' }));
  return rows.length === 0 ? [] : table(style, [head, ...rows], [2]);
}
