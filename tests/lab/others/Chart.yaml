apiVersion: v2
name: others
description: The Redises that azimuth stands in front of, or is compared with. For the lab alone.
version: 0.1.0
