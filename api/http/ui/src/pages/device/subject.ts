/** The device or module that a page is about. */
export interface Subject {
  id: string;
  module?: string;
  /** Its part of a route: `lamp-1` or `lamp-1/modules/meter`, encoded. */
  path: string;
}
