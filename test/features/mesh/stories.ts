/**
 * Stories of a mesh as text: commands, `----`, what a person would see. One story is one file of `test/scenarios/mesh`; its
 * expected part is written by SKEIN_UPDATE=1 and read in review.
 *
 *   mesh sectors=10 clusters=3 agents=10 regions=2 hosts=2     the mesh; it begins with the first command that needs it. remote=1: host/1
 *                                                              is far away
 *   <seconds> s                                                time passes
 *   ask <strategy> [sectors=1,2] [priority=3] [about=x] ...     an operation, until its result is there
 *   begin <strategy> ... as <name> | result <name>             the same in two steps
 *   kill sector/3 | agents/5 for <seconds> | lose <place> | find <place>     agents die; a host, a coordinator or the root is cut off, and back
 *   cut <place> <place> | mend <place> <place>                 one way between two hosts
 *   deafen sector/3 for <seconds>                              they beat, and do nothing that they are told
 *   bribe agent/5                                              it answers something else than its context says
 *   slow cluster/3 by 3 for <seconds>                         its agents take three times as long
 *   crash <place>                                              its host dies and is started again
 *   operate <action> <target> [capability=x] [count=n]         what an operator says
 *   report <agent> <TYPE> extent=n expected=a received=b       an agent tells of a conflict
 *   set context <agent> <hex> | step clock <place> <ms>
 *   status | sector <n> | incidents | escalated | conflicts    what the orchestrator's host knows; with `at <place>` another one
 */
import { MeshWorld } from '../../../src/compat/mesh/simulation/world.ts';
import { mesh } from '../../../src/core/contracts/index.ts';
import type { ConflictPage, Incident, SectorStatus } from '../../../src/compat/mesh/core/index.ts';
import { NO_FAULTS, Simulation, withoutAmbient } from '../../../src/runtime/simulation/index.ts';

export function runScenario(story: string): { readonly text: string; readonly violations: readonly string[] } {
  return withoutAmbient(() => {
    const teller = new Teller();
    const blocks = story
      .trimEnd()
      .split(/\n\n+/)
      .map((block) => {
        const commands = block.split('\n----')[0]!.split('\n');
        const output = commands.flatMap((line) => (line.startsWith('#') ? [] : teller.play(line)));
        return output.length === 0 ? commands.join('\n') : [...commands, '----', ...output].join('\n');
      });
    return { text: `${blocks.join('\n\n')}\n`, violations: teller.violations() };
  });
}

class Teller {
  #shape: Record<string, number> = { sectors: 10, clusters: 3, agents: 10, regions: 2, hosts: 2 };
  readonly #simulation = new Simulation({ seed: 'story', faults: { ...NO_FAULTS, messageDelayMax: 3 } });
  #world: MeshWorld | null = null;
  readonly #named = new Map<string, string>();
  readonly #bribed = new Set<number>();
  readonly #slow = new Map<number, { readonly by: number; readonly until: number }>();

  violations(): readonly string[] {
    return this.#simulation.violations.map(({ checker, detail }) => `${checker}: ${detail}`);
  }

  play(line: string): readonly string[] {
    const words = line.trim().split(/\s+/);
    const options = Object.fromEntries(
      words.filter((each) => each.includes('=')).map((each) => each.split('=') as [string, string]),
    );
    const at = words.indexOf('at') === -1 ? undefined : this.#place(words[words.indexOf('at') + 1]!);
    const world = words[0] === 'mesh' ? null : (this.#world ??= this.#begin());
    if (words[1] === 's') {
      this.#run(Number(words[0]) * 1_000);
    } else {
      switch (words[0]) {
        case 'mesh':
          for (const [name, value] of Object.entries(options)) this.#shape = { ...this.#shape, [name]: Number(value) };
          return [];
        case 'ask':
        case 'begin': {
          const operation = world!.begin(beginOf(words[1]!, options), undefined, at);
          if (words[0] === 'ask') return this.#result(operation, at);
          this.#named.set(words[words.indexOf('as') + 1]!, operation);
          return [];
        }
        case 'result':
          return this.#result(this.#named.get(words[1]!)!, at);
        case 'kill':
          world!.kill(this.#agents(words[1]!), Number(words[3]) * 1_000);
          return [];
        case 'deafen':
          world!.deafen(this.#agents(words[1]!), Number(words[3]) * 1_000);
          return [];
        case 'bribe':
          for (const agent of this.#agents(words[1]!)) this.#bribed.add(agent);
          return [];
        case 'slow': {
          const until = this.#simulation.now + Number(words[5]) * 1_000;
          for (const agent of this.#agents(words[1]!)) this.#slow.set(agent, { by: Number(words[3]), until });
          return [];
        }
        case 'crash':
          world!.hosts.get(this.#place(words[1]!))!.crash();
          return [];
        case 'lose':
        case 'find':
          for (const other of world!.hosts.keys()) {
            if (other !== this.#place(words[1]!)) world![words[0] === 'lose' ? 'cut' : 'mend'](this.#place(words[1]!), other);
          }
          return [];
        case 'cut':
        case 'mend':
          world![words[0]](this.#place(words[1]!), this.#place(words[2]!));
          return [];
        case 'operate': {
          const { count, capability, note } = options;
          const data: mesh.Operate = {
            action: words[1] as mesh.Operate['action'],
            target: words[2]!,
            by: 'ada',
            ...(count === undefined ? {} : { count: Number(count) }),
            ...(capability === undefined ? {} : { capability }),
            ...(note === undefined ? {} : { note }),
          };
          world!.say(mesh.OperateIntent, data, at ?? world!.layout.root);
          return [];
        }
        case 'report': {
          const agent = Number(words[1]);
          const { extent = '1', expected = 'a', received = 'b', capability } = options;
          const conflict: mesh.Conflict = {
            agent,
            type: words[2] as mesh.Conflict['type'],
            extent: Number(extent),
            expected,
            received,
            context: 0,
            ...(capability === undefined ? {} : { capability }),
          };
          const sector = world!.topology.sectorOf[world!.topology.clusterOf[agent]!]!;
          const region = world!.layout.regions[sector % world!.layout.regions.length]!;
          world!.say(mesh.ConflictEvent, { operation: 'story', conflicts: [conflict] }, region);
          return [];
        }
        case 'set':
          world!.contexts[Number(words[2])] = Number.parseInt(words[3]!, 16);
          return [];
        case 'step':
          world!.clock(this.#place(words[2]!)).step(Number(words[3]));
          return [];
        case 'status':
        case 'sector':
        case 'incidents':
        case 'escalated':
        case 'conflicts':
          return this.#show(words[0], words[1], at);
        default:
          throw new Error(`a story of a mesh has no command "${line}"`);
      }
    }
    return [];
  }

  #begin(): MeshWorld {
    const { sectors, clusters, agents, regions, hosts, remote = -1 } = this.#shape;
    const shape = { sectors: sectors!, clustersPerSector: clusters!, agentsPerCluster: agents! };
    return new MeshWorld(this.#simulation, {
      seed: 'story',
      shape,
      regions: regions!,
      hosts: hosts!,
      remote: [remote],
      lasts: 86_400_000,
      calm: true,
      plant: {
        work: (agent, { verb }, into) => {
          if (this.#bribed.has(agent) && verb === 'observe') into.answer = 'bad';
          const slow = this.#slow.get(agent);
          if (slow === undefined || slow.until <= this.#simulation.now) return;
          into.waitUs *= slow.by;
          into.serviceUs *= slow.by;
        },
      },
      script: () => {},
    });
  }

  #run(ms: number): void {
    const { timeline } = this.#simulation;
    const until = timeline.now + ms;
    while (timeline.step(until));
    timeline.idleUntil(until);
  }

  #place(name: string): string {
    const { root, regions, hosts } = this.#world!.layout;
    const [kind, number = '0'] = name.split('/');
    return kind === 'root' ? root : (kind === 'region' ? regions : hosts)[Number(number)]!;
  }

  #agents(what: string): readonly number[] {
    const [kind, number] = what.split('/') as [string, string];
    const { topology } = this.#world!;
    if (kind === 'sector') return topology.clustersOf(Number(number)).flatMap((cluster) => topology.members(cluster));
    if (kind === 'cluster') return topology.members(Number(number));
    if (kind === 'agent') return [Number(number)];
    return Array.from({ length: Number(number) }, (_, i) => (i * 7) % topology.agents);
  }

  #result(operation: string, at: string | undefined): readonly string[] {
    const world = this.#world!;
    for (let waited = 0; waited < 120; waited += 0.1) {
      const result = world.room(at).query({ ask: 'result', operation });
      if (result !== null) return resultText(result);
      this.#run(100);
    }
    return ['no result after two minutes'];
  }

  #show(what: string, number: string | undefined, at: string | undefined): readonly string[] {
    const world = this.#world!;
    const room = world.room(at ?? world.layout.root);
    switch (what) {
      case 'status': {
        const {
          active,
          degraded,
          agents,
          healthySectors,
          sectors,
          mode,
          restrictions,
          openSectors,
          frozen,
          silentRegions,
          aloneSince,
          escalated,
        } = room.query({ ask: 'status' });
        return [
          `${active + degraded} of ${agents} agents up, ${healthySectors} of ${sectors} sectors healthy, mode ${mode}`,
          ...restrictions.map((each) => `  ${each}`),
          ...(openSectors.length > 0 ? [`breakers open: sectors ${openSectors.join(', ')}`] : []),
          ...(frozen.length > 0 ? [`frozen: ${frozen.join(', ')}`] : []),
          ...(silentRegions.length > 0 ? [`silent coordinators: ${silentRegions.join(', ')}`] : []),
          ...(aloneSince === null ? [] : ['without its orchestrator']),
          ...(escalated === null
            ? []
            : [`${escalated.count} escalated, most of all agent ${escalated.agent}: ${escalated.type}`]),
        ];
      }
      case 'sector': {
        const region = world.layout.regions[Number(number) % world.layout.regions.length]!;
        const sector = world.room(region).query({ ask: 'sector', sector: Number(number) }) as SectorStatus;
        const { active, members, coordinator, breaker, clusters } = sector;
        const leads = clusters.map(({ lead }) => lead).join(', ');
        const isolated = clusters.flatMap((each) =>
          each.breaker === 'closed' ? [] : [`cluster ${each.cluster} ${each.breaker}`],
        );
        return [
          `${active} of ${members} active, coordinator agent ${coordinator}, breaker ${breaker}, leads ${leads}`,
          ...isolated,
        ];
      }
      case 'incidents':
        return world.layout.regions.flatMap((region, i) =>
          (world.room(region).query({ ask: 'incidents', limit: 20 }) as readonly Incident[])
            .toReversed()
            .map(({ failure, where, agents, done }) => `region/${i} ${failure} ${where} (${agents}): ${done}`),
        );
      case 'escalated':
        return room
          .query({ ask: 'escalated' })
          .toReversed()
          .map(({ priority, subject, reason }) => `priority ${priority} ${subject}: ${reason}`);
      default:
        return world.layout.regions.flatMap((region) =>
          (world.room(region).query({ ask: 'conflicts' }) as ConflictPage).conflicts
            .toReversed()
            .map(
              ({ type, agent, priority, resolveBy, at: since, settled }) =>
                `agent ${agent} ${type} priority ${priority}, ${resolveBy - since < 1_000 ? 'at once' : `within ${(resolveBy - since) / 1_000} s`}: ` +
                (settled === null ? 'open' : `${settled.by}, ${settled.how}`),
            ),
        );
    }
  }
}

function beginOf(strategy: string, options: Readonly<Record<string, string>>): Parameters<MeshWorld['begin']>[0] {
  const { sectors, clusters, sample, priority, by, needs, stages, verb, share, waits, about } = options;
  const where: mesh.Where = {
    ...(sectors === undefined ? {} : { sectors: sectors.split(',').map(Number) }),
    ...(clusters === undefined ? {} : { clusters: clusters.split(',').map(Number) }),
    ...(sample === undefined ? {} : { sample: Number(sample) }),
  };
  return {
    strategy: strategy as mesh.Begin['strategy'],
    where,
    ...(priority === undefined ? {} : { priority: Number(priority) as 0 | 1 | 2 | 3 }),
    ...(by === undefined ? {} : { approved_by: by }),
    ...(needs === undefined ? {} : { needs: [{ capability: needs }] }),
    ...(stages === undefined ? {} : { stages: stages.split(',').map((capability) => [{ capability }]) }),
    ...(verb === undefined ? {} : { verb: verb as mesh.Begin['verb'] }),
    ...(share === undefined ? {} : { share: Number(share) }),
    ...(about === undefined ? {} : { payload: about }),
    ...(waits === undefined ? {} : { waits_ms: Number(waits) }),
  };
}

function resultText({ status, phases, recommendation, answers }: mesh.Result): readonly string[] {
  return [
    `${status}${recommendation === '' ? '' : `: ${recommendation}`}`,
    ...phases.map(
      ({ name, status: each, committed, invited, extra, why }) =>
        `  ${name}: ${each}, ${committed} of ${invited} committed, ${extra} standbys told${why === '' ? '' : ` (${why})`}`,
    ),
    ...answers.map(({ answer, count }) => `  ${count} say ${answer}`),
  ];
}
