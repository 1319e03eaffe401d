/** Reads the errors of a running fleet of 0.7.0, which have no field `rejection`. */

export function inferRejection(message: string): 'contract' | undefined {
  return /^\S+ is (?:not an input of|offered by both) /.test(message) ? 'contract' : undefined;
}
