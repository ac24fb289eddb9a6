// The roles of a hub's two sites, and how far the standby is behind.
import { duration } from "../../core/format";
import { useApi } from "../../core/load";
import { encode } from "../../core/location";
import { Card, type Content, Facts } from "../../parts/layout";
import { at, badge, code } from "../../parts/values";
import type { StandbyStatus } from "../../schemas";

const lagText = (milliseconds: number): string =>
  milliseconds < 10_000 ? `${(milliseconds / 1000).toFixed(1)} s` : duration(milliseconds / 1000);

/** Shows nothing for a hub that has only one site. */
export function Sites({ hub }: { hub?: string | false }): Content {
  const { data } = useApi<StandbyStatus>(hub ? `/admin/hubs/${encode(hub)}/standby` : false);
  if (!data?.role || (!data.peer && data.role === "primary")) return undefined;
  const { role, peer, replicatedTime, lagMilliseconds } = data;
  return (
    <Card title="Sites" note={hub}>
      <Facts
        facts={{
          "This site": badge(role, role === "demoted" ? "bad" : "info"),
          "Other site": peer && (peer.role ? badge(peer.role) : badge("does not answer", "bad")),
          "Its addresses": peer && code(peer.addresses?.join(", ")),
          Lag: lagMilliseconds != null && lagText(lagMilliseconds),
          "Replicated time": replicatedTime && at(replicatedTime),
          "Obstacles to a failover": data.obstacles?.join("; "),
          Warnings: data.warnings?.join("; "),
        }}
      />
    </Card>
  );
}
