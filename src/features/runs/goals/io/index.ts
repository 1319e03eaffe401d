/** Runs the programs of goals: probes, judges and long-lived services. */
export {
  probeActivity,
  type ProbeDependencies,
  sharedDirectory,
  vetActivity,
} from './activities.ts';
export { type Services, createServices } from './services.ts';
