import { expect, it } from 'vitest';
import { seededRandom } from '../../../src/core/kernel/index.ts';
import { layOut } from '../../../src/surfaces/console/page/components/graph-layout.ts';

const NODE = { width: 168, height: 68 };

/** A curve stays within the rectangle of its two points. */
function crossings({ centres, routes }) {
  const overlaps = (a, b, centre, size) =>
    Math.min(a, b) < centre + size / 2 - 0.01 && Math.max(a, b) > centre - size / 2 + 0.01;
  return routes.flatMap(({ points }) =>
    points
      .slice(1)
      .flatMap((to, i) =>
        [...centres].flatMap(([id, { x, y }]) =>
          overlaps(points[i].x, to.x, x, NODE.width) && overlaps(points[i].y, to.y, y, NODE.height)
            ? id
            : [],
        ),
      ),
  );
}

it('routes no edge through a node or off the canvas, with cycles, loops and any size', () => {
  const random = seededRandom('graphs');
  for (let round = 1; round <= 100; round++) {
    const size = round % 50 === 0 ? 300 : 1 + random.below(14);
    const name = () =>
      ['constructor', '__proto__'][random.below(size)] ?? `agent ${random.below(size)}`;
    const edges = Array.from({ length: 2 * size }, () => ({
      from: name(),
      to: name(),
      label: 'x'.repeat(random.below(20)),
    }));
    const layout = layOut(edges, NODE, false);
    expect(crossings(layout)).toEqual([]);
    const points = layout.routes.flatMap((route) => route.points);
    expect(
      points.filter(({ x, y }) => !(x >= 0 && y >= 0 && x <= layout.width && y <= layout.height)),
    ).toEqual([]);
  }
});

it('the crossing check detects a straight edge through a node', () => {
  const { centres, routes } = layOut(
    [
      { from: 'a', to: 'b' },
      { from: 'b', to: 'c' },
    ],
    NODE,
    false,
  );
  expect(
    crossings({ centres, routes: [{ points: [routes[0].points[0], routes[1].points.at(-1)] }] }),
  ).toEqual(['b']);
});
