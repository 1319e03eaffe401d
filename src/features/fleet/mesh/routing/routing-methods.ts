/**
 * The caller's side of `MeshRoutingMethods`: validates the arguments, and turns calls into
 * requests.
 */
import { checkArgument, is } from '../../../../core/kernel/index.ts';
import { parseClass } from '../members/declared-class.ts';
import { someNames, type VerbTransport } from '../requests.ts';
import { checkOnCall } from './on-call-hours.ts';
import type { ClassExclusion, MeshRoutingMethods, RoutingRequest } from './routing-types.ts';

const aClass = is.rule(
  'a letter from A to F, or edge, serverless, persistent, gpu, local or human',
  (name) => typeof name === 'string' && parseClass(withoutPrefix(name)) !== null,
);
const aCapability = is.matching(
  /^[A-Za-z0-9][\w./-]{0,127}$/,
  'the value of a label capability, or the name of a contract',
);

export function routingMethods(send: VerbTransport['send']): MeshRoutingMethods {
  const request = (routing: RoutingRequest): Promise<unknown> =>
    send({ op: 'mesh-routing', do: 'routing', routing });
  const change = async (
    method: 'exclude' | 'include',
    given: string,
    capability: string,
  ): Promise<ClassExclusion[]> =>
    (await request({
      change: method,
      exclusion: parseExclusion(method, given, capability),
    })) as ClassExclusion[];
  return {
    exclude: (memberClass, capability) => change('exclude', memberClass, capability),
    include: (memberClass, capability) => change('include', memberClass, capability),
    exclusions: () => request({ change: 'none' }) as Promise<ClassExclusion[]>,
    async calibrate(members) {
      checkArgument('calibrate', 'members', members, is.optional(someNames));
      return (await request({ change: 'calibrate', members })) as string[];
    },
    async setOnCall(person, onCall) {
      checkArgument('setOnCall', 'person', person, is.text);
      await request({
        change: 'on-call',
        person,
        onCall: onCall === null ? null : checkOnCall('setOnCall', onCall),
      });
    },
  };
}

export function parseExclusion(
  method: string,
  memberClass: string,
  capability: string,
): ClassExclusion {
  checkArgument(method, 'class', memberClass, aClass);
  checkArgument(method, 'capability', capability, aCapability);
  const name = withoutPrefix(memberClass);
  return { class: name.length === 1 ? name.toUpperCase() : name.toLowerCase(), capability };
}

function withoutPrefix(name: string): string {
  return name.replace(/^class\//i, '');
}
