// Says on every page that the hub is not served here, because most pages then show only errors.
import type { VNode } from "preact";
import { health } from "../core/problems";
import { Notice } from "./layout";

const TITLES: Record<string, string | undefined> = {
  standby: "This site is the hub's standby.",
  replacing: "This site is receiving a new copy of the hub.",
  promoting: "The hub is failing over to this site.",
  demoted: "This site is no longer the hub's primary.",
};

export function SiteBanner(): VNode {
  const role = health.use().data?.siteRole ?? "primary";
  const title = TITLES[role];
  return (
    <div role="status" class="outage">
      {title && (
        <Notice tone={role === "demoted" ? "bad" : "warn"} title={title}>
          It serves no devices or back ends, and most pages are unavailable.{" "}
          {role === "promoting" ? "They return when the failover has finished." : "Use the primary site's dashboard."}
        </Notice>
      )}
    </div>
  );
}
