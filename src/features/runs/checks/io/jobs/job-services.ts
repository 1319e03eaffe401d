/** Finds which of a job's services this machine can provide. */
import type { work } from '../../../contracts/index.ts';
import { findServer, imageDifferences, installCommand } from '../services/installed-servers.ts';
import { isGranted } from '../services/jobs.ts';
import { SERVICE_TYPES } from '../services/service-table.ts';
import type { DeclaredService } from './addresses.ts';

export interface ServiceSite {
  readonly access: work.Access | undefined;
  readonly path: string;
  readonly notes: string[];
}

export interface JobServices {
  readonly started: readonly DeclaredService[];
  /** The services without which the job is tried, each with the remedy. */
  readonly missing: readonly string[];
  /** Set if the user lets checks reach a server of their own in place of one. */
  readonly usesGrant: boolean;
  /** Why the job must not run. */
  readonly obstacle: string | undefined;
}

export async function provideServices(
  { services }: Pick<work.Job, 'services'>,
  { access, path, notes }: ServiceSite,
): Promise<JobServices> {
  if (services.length > 0 && access?.privateServices?.length === 0) {
    return {
      started: [],
      missing: [],
      usesGrant: false,
      obstacle: 'has services, which services: [] in skein.yaml turns off',
    };
  }

  const started: DeclaredService[] = [];
  const missing: string[] = [];
  const granted = services.filter(({ port }) => isGranted(port, access));
  for (const service of services.filter((each) => !granted.includes(each))) {
    const { kind, name, port, image = '' } = service;
    const own = access?.privateServices?.find(
      (other) => other.kind === 'command' && other.name === name,
    );
    const server =
      own !== undefined || kind === 'command' ? null : await findServer(kind, image, path);
    if (own !== undefined) {
      started.push({
        service: { ...own, port: port || own.port },
        aliases: [name],
        ciPort: port || own.port,
      });
    } else if (kind === 'command') {
      missing.push(
        `the service ${image || name} (give the command that starts ${name} under services: in skein.yaml)`,
      );
    } else if (server === null) {
      missing.push(
        `${SERVICE_TYPES[kind].title}, which is not installed (${installCommand(kind)})`,
      );
    } else {
      started.push({ service, aliases: [name], ciPort: port });
      notes.push(...imageDifferences(service, server).filter((note) => !notes.includes(note)));
    }
  }

  // CI's steps treat their database as disposable.
  const obstacle =
    granted[0] && `its steps would act on your own server on port ${granted[0].port}`;
  return { started, missing, usesGrant: granted.length > 0, obstacle };
}
