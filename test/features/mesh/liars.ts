/** A mesh on virtual time that is asked one question after another, each to a hundred of its agents as `skein ask` does, while some lie. */
import { type MeshWorld, runMesh } from '../../../src/compat/mesh/simulation/world.ts';
import type { Incident, Shape, Topology } from '../../../src/compat/mesh/core/index.ts';

const SAMPLE = 100;

export interface QuestionResults {
  /** By agent that was quarantined for what it said: after how many questions. */
  readonly found: ReadonlyMap<number, number>;
  readonly violations: readonly unknown[];
}

export interface Questions {
  readonly seed: string;
  readonly shape: Shape;
  readonly questions: number;
  readonly isLiar: (agent: number) => boolean;
  /** What is true for an agent; default: the same for all. */
  readonly truth?: (agent: number, question: number, topology: Topology) => string;
}

export function askAll({ seed, shape, questions, isLiar, truth = () => 'yes' }: Questions): QuestionResults {
  const found = new Map<number, number>();
  let asked = 0;
  let topology: Topology | null = null;
  const { result } = runMesh({
    seed,
    shape,
    lasts: 20_000 + questions * 10_000,
    faults: { drop: 0.001 },
    plant: {
      work(agent, { verb }, into) {
        if (verb === 'observe') into.answer = isLiar(agent) ? `no ${asked}` : truth(agent, asked, topology!);
      },
    },
    script(world) {
      topology = world.topology;
      const next = (): void => {
        for (const agent of accused(world)) if (!found.has(agent)) found.set(agent, asked);
        if (asked === questions) return world.finish();
        asked += 1;
        const payload = `question ${asked}`;
        world.begin({ strategy: 'gather', verb: 'observe', payload, where: { sample: SAMPLE } }, () => world.after(1_000, next));
      };
      world.after(12_000, next);
    },
  });
  return { found, violations: result.violations };
}

/** Honest, and not always of one mind: words of one's own, halves, classes, places, roles, facts that few have, and one mistake in fifty. */
export function variedAnswer(agent: number, question: number, { classOf, clusterOf, sectorOf, lead }: Topology): string {
  const cluster = clusterOf[agent]!;
  switch (question % 10) {
    case 1:
      return `in my own words, ${agent}`;
    case 2:
      return agent % 2 === 0 ? 'up' : 'down';
    case 3:
      return `class ${classOf[agent]}`;
    case 4:
      return sectorOf[cluster] === 3 ? 'the backup feed' : 'the feed';
    case 5:
      return lead[cluster] === agent ? 'I lead' : 'I do not';
    case 6:
      return agent % 25 === 0 ? 'my disk is full' : 'there is room';
    default:
      return (agent * 7_919 + question * 104_729) % 50 === 0 ? 'no' : 'yes';
  }
}

function accused(world: MeshWorld): readonly number[] {
  return world.layout.regions.flatMap((region) =>
    (world.room(region).query({ ask: 'incidents', limit: 1_000 }) as readonly Incident[]).flatMap(({ failure, where }) =>
      failure === 'BYZANTINE_BEHAVIOR' ? [Number(where.slice('agent/'.length))] : [],
    ),
  );
}
